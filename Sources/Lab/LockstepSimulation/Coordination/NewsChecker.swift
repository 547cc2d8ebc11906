import LockstepCoordination

/// The publications as readers saw them. All readers must see the same ones, in one order, without gaps.
final class NewsChecker {
    /// The publications that one task reads without a gap.
    final class Reader: @unchecked Sendable {
        fileprivate var last: UInt64?
        fileprivate var seen: Set<UInt64> = []
    }

    /// The successor of each message.
    private var next: [UInt64: UInt64] = [:]
    /// The holder of the office in each term.
    private var leaders: [UInt64: String] = [:]
    private(set) var count = 0

    func makeReader() -> Reader { Reader() }

    func note(_ message: UInt64, by reader: Reader, at name: String) throws(Violation) {
        count += 1
        defer { reader.last = message }
        guard reader.seen.insert(message).inserted else {
            throw Violation(.news, "\(name) reads message \(message) twice.")
        }
        guard let last = reader.last else { return }
        let known = next[last] ?? message
        next[last] = known
        guard known != message else { return }
        throw Violation(.news, "\(name) reads message \(message) behind \(last), and others read \(known).")
    }

    func note(_ leader: Leader) throws(Violation) {
        let term = leader.term.value
        let known = leaders[term] ?? leader.name
        leaders[term] = known
        guard known != leader.name else { return }
        throw Violation(.leaders, "In term \(term), \(known) leads, and \(leader.name).")
    }
}
