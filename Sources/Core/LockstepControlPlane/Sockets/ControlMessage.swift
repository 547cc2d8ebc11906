/// The messages of one kind of ``Connection``. All kinds begin with the handshake, and may end with a rejection.
package protocol ControlMessage: ControlValue {
    static func handshake(_ step: HandshakeMessage) -> Self
    static func reject(_ code: RejectCode, sentence: String) -> Self

    /// The size of the largest message. Messages above ``ControlLimit/messageBytesMax`` travel in parts.
    static var bytesMax: Int { get }
    /// The most bytes that may wait for a peer that does not read.
    static var waitingBytesMax: Int { get }

    init(decoding bytes: [UInt8]) throws(ControlError)

    var handshakeStep: HandshakeMessage? { get }
    var isRejection: Bool { get }
    /// Messages of one lane keep their order. A short message passes the long messages of other lanes.
    var lane: UInt64 { get }
}

extension ControlMessage {
    package static var bytesMax: Int { ControlLimit.messageBytesMax }
    package var lane: UInt64 { 0 }

    /// Reads untrusted bytes that begin with a ``ControlHeader``.
    package init(decoding bytes: [UInt8]) throws(ControlError) {
        try ControlHeader.check(bytes)
        try self.init(checking: bytes, headerSize: ControlHeader.size)
    }

    /// Returns the message behind its ``ControlHeader``.
    package func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        encode(into: &bytes)
        return bytes
    }

    /// Replaces some bytes by ``encoded()``, and keeps their memory.
    func encode(into bytes: inout [UInt8]) {
        bytes.removeAll(keepingCapacity: true)
        withBytes(header: ControlHeader.last) { $0.withMemoryRebound(to: UInt8.self) { bytes += $0 } }
        precondition(bytes.count <= Self.bytesMax, "a message outgrew its bound")
    }
}

/// The first bytes of a message or of its parts: "LKST", the version, and 0 for a whole message, 1 for a part that another
/// follows, or 2 for a last part. The letters and the version keep their place in all releases.
enum ControlHeader {
    static let size = 7
    static let last = Array("LKST".utf8) + version + [0]
    static let continued: [UInt8] = last.dropLast() + [1]
    static let closing: [UInt8] = last.dropLast() + [2]
    private static let version = withUnsafeBytes(of: ControlLimit.wireVersion.littleEndian) { [UInt8]($0) }

    /// Throws unless the bytes begin with ``last``.
    static func check(_ bytes: [UInt8]) throws(ControlError) {
        if bytes.starts(with: last) { return }
        guard bytes.count >= size else { throw .malformed("it ends too early") }
        guard bytes.starts(with: last.prefix(4)) else { throw .malformed("it is not from Lockstep") }
        let version = UInt16(bytes[4]) | UInt16(bytes[5]) << 8
        throw version == ControlLimit.wireVersion ? .malformed("it is not a whole message") : .otherVersion(version)
    }
}

/// The reason why a process ends a connection.
package enum RejectCode: UInt8, Codable {
    case version = 1
    case malformed, cluster, otherUser, nameTaken, expected, tooMany, otherKey
    /// Two nodes have called each other, and the call in the other direction stays.
    case crossed
    /// Any other reason, which the sentence gives.
    case refused
    /// An operator has revoked the credentials.
    case revoked
}
