import Glibc
import LockstepCoreTesting

/// The messages that the members of one group have sent: the reference for checking deliveries.
package struct MessageLedger {
    private struct Entry {
        let payload: [UInt8]
        /// The number of pushes posted to each node, up to and including this message's.
        var postedCounts: [Int] = []
    }

    private let group: Int
    private var entries: [[Entry]]
    /// The number of pushed messages, by sender.
    private var pushedCounts: [Int]

    package init(group: Int, memberCount: Int) {
        self.group = group
        entries = Array(repeating: [], count: memberCount)
        pushedCounts = Array(repeating: 0, count: memberCount)
    }

    /// The number of messages that each member wanted to send.
    package var sentCounts: [Int] { entries.map(\.count) }

    /// Makes a sender's next message, which is unique and identifies its sender. Returns its number in the ledger.
    package mutating func add(size: Int, sender: Int) -> Int {
        let sequence = entries[sender].count
        let identity = UInt64(group) << 56 | UInt64(sender) << 48 | UInt64(sequence)
        entries[sender].append(Entry(payload: Self.filler(identity, size)))
        return sequence
    }

    package func payload(_ sequence: Int, of sender: Int) -> [UInt8] { entries[sender][sequence].payload }

    /// True if a sender has sent a message with this number, and these are its bytes.
    func isPayload(_ bytes: UnsafeRawBufferPointer, _ sequence: Int, of sender: Int) -> Bool {
        sequence < entries[sender].count && bytes.elementsEqual(payload(sequence, of: sender))
    }

    /// The bytes of all messages below `count` have been posted.
    package mutating func notePushed(below count: Int, of sender: Int, postedCounts: [Int]) {
        for sequence in pushedCounts[sender]..<max(count, pushedCounts[sender]) {
            entries[sender][sequence].postedCounts = postedCounts
        }
        pushedCounts[sender] = max(count, pushedCounts[sender])
    }

    /// Returns the number of the sender's pushes that a node needs to hold a message; nil if it has not been pushed.
    package func pushesNeeded(_ sequence: Int, of sender: Int, at node: Int) -> Int? {
        sequence < pushedCounts[sender] ? entries[sender][sequence].postedCounts[node] : nil
    }

    /// Returns the index of the sender's message that has these bytes, preferring the expected one.
    package func identify(_ bytes: UnsafeRawBufferPointer, of sender: Int, expected: Int) -> Int? {
        let sent = entries[sender]
        if expected < sent.count, Self.isEqual(sent[expected].payload, bytes) { return expected }
        return sent.firstIndex { Self.isEqual($0.payload, bytes) }
    }

    private static func isEqual(_ payload: [UInt8], _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard payload.count == bytes.count else { return false }
        guard let right = bytes.baseAddress else { return true }
        return payload.withUnsafeBytes { left in
            left.baseAddress.map { memcmp($0, right, bytes.count) == 0 } ?? true
        }
    }

    /// Returns as much of the identity as fits, followed by noise that is derived from it.
    private static func filler(_ identity: UInt64, _ size: Int) -> [UInt8] {
        var random = SeededRandom(seed: identity)
        var words = [identity]
        while words.count * 8 < size { words.append(random.next()) }
        return words.withUnsafeBytes { Array($0.prefix(size)) }
    }
}
