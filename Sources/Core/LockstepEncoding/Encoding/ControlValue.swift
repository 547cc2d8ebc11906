import Glibc

/// A defect of a received message.
package enum ControlError: Error, Equatable {
    /// The message is of another version: nothing after its header can be relied on.
    case otherVersion(UInt16)
    case malformed(String)
    /// The message does not prove that its sender knows the cluster's key.
    case otherKey

    package static let outOfTurn = malformed("it is out of sequence")
}

/// A value that another process sends. `@Wire` generates its encoding, and ``isValid`` has its bounds.
package protocol ControlValue: WireCodable {
    /// False if no correct process sends this value.
    var isValid: Bool { get }
}

extension ControlValue {
    /// Reads untrusted bytes, of which the first `headerSize` are skipped.
    package init(checking bytes: [UInt8], headerSize: Int = 0) throws(ControlError) {
        let value: Self?
        do {
            value = try bytes.dropFirst(headerSize).withUnsafeBytes { bytes in
                var reader = WireReader(bytes)
                let value = try Self(wire: &reader)
                // The reader skips unknown fields, which a process of the same version never sends.
                let isExact = value.withBytes {
                    $0.count == bytes.count && memcmp($0.baseAddress!, bytes.baseAddress!, bytes.count) == 0
                }
                return isExact ? value : nil
            }
        } catch {
            throw .malformed("it cannot be decoded (\(error))")
        }
        guard let value else { throw .malformed("it has superfluous bytes") }
        guard value.isValid else { throw .malformed("it has a value that is out of bounds") }
        self = value
    }

    /// The encoded value.
    package var bytes: [UInt8] { withBytes { Array($0) } }

    /// Calls `body` with the encoded value, preceded by `header`.
    package func withBytes<Result>(header: [UInt8] = [], _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        WireWriter.withTemporary { writer in
            header.withUnsafeBytes { writer.writeRaw($0) }
            do {
                try write(to: &writer)
            } catch {
                preconditionFailure("a control value must be encodable: \(error)")
            }
            return writer.withBytes(body)
        }
    }
}

extension String {
    /// True if a message may carry this string as a name.
    package var fitsName: Bool { (1...ControlLimit.nameBytesMax).contains(utf8.count) }

    /// True if a message may carry this string as a sentence.
    package var fitsSentence: Bool { utf8.count <= ControlLimit.sentenceBytesMax }

    /// The longest prefix that a message may carry as a sentence.
    package var cutToSentence: String {
        // A character cut in two becomes U+FFFD, which is up to two bytes longer than its remainder.
        fitsSentence ? self : String(decoding: utf8.prefix(ControlLimit.sentenceBytesMax - 2), as: UTF8.self)
    }
}
