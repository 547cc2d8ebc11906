import CLockstep
import Glibc

/// One end of a connection between two processes of this host; it never blocks.
package struct LocalSocket: ControlSocket {
    /// The padding for a buffer that receives a message. A debug build would append `repeatElement` byte by byte.
    private static let zeros = [UInt8](repeating: 0, count: ControlLimit.messageBytesMax)

    let descriptor: Descriptor

    /// Sends a message. Returns 0, or a negated errno.
    package func send(_ bytes: [UInt8], numbers: [Int32] = []) -> Int32 {
        lockstep_send(descriptor.number, bytes, bytes.count, numbers, UInt32(numbers.count))
    }

    package func receive() -> ControlArrival {
        var bytes: [UInt8] = []
        return receive(reusing: &bytes)
    }

    package func receive(reusing bytes: inout [UInt8]) -> ControlArrival {
        var descriptors: [Descriptor] = []
        var length = receive(&bytes, &descriptors)
        // A peer that closed without reading everything resets the connection once, before its last messages are read.
        if length == -Int(ECONNRESET) { length = receive(&bytes, &descriptors) }
        return switch length {
        case 1...: .message(bytes, descriptors)
        case -Int(EAGAIN): .nothing
        case -Int(EMSGSIZE): .tooLong
        default: .closed
        }
    }

    /// Returns the next message if it begins with `mark`, and drops its descriptors. Nil leaves the next arrival to ``receive()``.
    func receive(beginningWith mark: UInt8) -> ControlArrival? {
        var first = ~mark
        let length = recv(descriptor.number, &first, 1, Int32(MSG_PEEK | MSG_TRUNC | MSG_DONTWAIT))
        if length < 0, errno == EAGAIN { return .nothing }
        guard first == mark, (1...ControlLimit.messageBytesMax).contains(length) else { return nil }
        let bytes = [UInt8](unsafeUninitializedCapacity: length) { buffer, filled in
            filled = max(0, recv(descriptor.number, buffer.baseAddress, length, Int32(MSG_DONTWAIT)))
        }
        return bytes.isEmpty ? nil : .message(bytes, [])
    }

    private func receive(_ bytes: inout [UInt8], _ descriptors: inout [Descriptor]) -> Int {
        let size = recv(descriptor.number, nil, 0, Int32(MSG_PEEK | MSG_TRUNC | MSG_DONTWAIT))
        guard size >= 0 else { return -Int(errno) }
        return withUnsafeTemporaryAllocation(of: Int32.self, capacity: ControlLimit.membersMax) { numbers in
            var count = UInt32(numbers.count)
            let room = min(size, ControlLimit.messageBytesMax)
            if bytes.count < room { bytes += Self.zeros[bytes.count..<room] }
            let length = lockstep_receive(descriptor.number, &bytes, room, numbers.baseAddress, &count)
            bytes.removeLast(bytes.count - max(length, 0))
            for number in numbers.prefix(Int(count)) { descriptors.append(Descriptor(owning: number)) }
            return length
        }
    }
}

extension LocalSocket {
    package var isOnOneHost: Bool { true }

    package func polled(forRoom wantsRoom: Bool) -> pollfd {
        var polled = pollfd(reading: descriptor.number)
        if wantsRoom { polled.events |= Int16(POLLOUT) }
        return polled
    }

    /// The abstract address of a cluster, one for each user.
    static func address(of cluster: String) -> String { "lockstep/\(getuid())/\(cluster)" }

    /// The address of one node of a cluster.
    static func address(of cluster: String, node: UInt64) -> String {
        "\(address(of: cluster))/\(String(node, radix: 16))"
    }

    /// Connects to an address; an errno if it cannot.
    package static func connect(to address: String) -> Result<LocalSocket, SocketFailure> {
        let result = lockstep_connect(address, address.utf8.count)
        guard result >= 0 else { return .failure(SocketFailure(errno: -result)) }
        return .success(LocalSocket(descriptor: Descriptor(owning: result)))
    }

    /// The user and the process at the other end.
    package func peer() throws(RendezvousError) -> (user: UInt32, process: Int32) {
        var user: uid_t = 0
        var process: pid_t = 0
        let result = lockstep_peer(descriptor.number, &user, &process)
        guard result == 0 else { throw .system(call: "getsockopt(SO_PEERCRED)", errno: -result) }
        return (user, process)
    }
}

/// The reason why a connection could not be made.
package struct SocketFailure: Error {
    let errno: Int32
}
