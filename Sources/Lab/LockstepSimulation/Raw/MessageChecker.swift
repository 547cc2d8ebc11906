/// The messages of a raw group, as each node has received them; it throws unless all nodes agree on one order.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class MessageChecker: @unchecked Sendable {
    private struct Log {
        /// The numbers of the messages that the node has sent and not received.
        var own: Set<UInt64> = []
        var last: UInt64?
        var received: Set<UInt64> = []
    }

    private var logs: [UInt64: Log] = [:]
    /// The successor of each message.
    private var next: [UInt64: UInt64] = [:]
    private var sizes: [UInt64: Int] = [:]
    private var messagesEver: UInt64 = 0
    private(set) var receivedCount = 0

    /// Writes the next message of a node.
    func fill(_ bytes: inout MutableRawSpan, from node: UInt64) {
        messagesEver += 1
        sizes[messagesEver] = bytes.byteCount
        logs[node, default: Log()].own.insert(messagesEver)
        bytes.storeBytes(of: messagesEver, as: UInt64.self)
        for offset in 8..<bytes.byteCount {
            bytes.storeBytes(of: Self.byte(of: messagesEver, at: offset), toByteOffset: offset, as: UInt8.self)
        }
    }

    private static func byte(of message: UInt64, at offset: Int) -> UInt8 {
        UInt8(truncatingIfNeeded: message &* 31 &+ UInt64(offset))
    }

    func last(at node: UInt64) -> UInt64? { logs[node]?.last }

    func hasReceivedAll(of node: UInt64) -> Bool { logs[node]?.own.isEmpty ?? true }

    /// Checks a message that a node receives. `message` is its number, which the node read before the other bytes.
    func note(_ message: UInt64, _ bytes: RawSpan, at node: UInt64, _ name: String) throws(Violation) {
        receivedCount += 1
        let isWhole =
            bytes.byteCount == sizes[message]
            && (8..<bytes.byteCount).allSatisfy {
                bytes.unsafeLoad(fromByteOffset: $0, as: UInt8.self) == Self.byte(of: message, at: $0)
            }
        guard isWhole else {
            throw Violation(.integrity, "\(name) receives a message with the number \(message) that was not sent so.")
        }
        var log = logs[node] ?? Log()
        guard log.received.insert(message).inserted else {
            throw Violation(.exactlyOnce, "\(name) receives message \(message) twice.")
        }
        let before = log.last
        log.last = message
        log.own.remove(message)
        logs[node] = log
        guard let before else { return }
        let known = next[before] ?? message
        next[before] = known
        guard known != message else { return }
        throw Violation(
            .totalOrder, "\(name) receives message \(message) behind \(before), and others received \(known).")
    }
}
