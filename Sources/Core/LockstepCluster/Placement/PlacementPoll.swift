/// The members' results for a custom placement function. A result counts only if all members agree on it.
package struct PlacementPoll: Codable, Sendable {
    /// The members that will have replicas from the next view on.
    package private(set) var planned: Set<UInt64>?
    private var number: UInt64 = 0
    /// True until all have answered.
    package private(set) var isOpen = false
    /// The members' answers, by incarnation.
    private var answers: [UInt64: Answer] = [:]
    /// The number of times that replicas were to move since they last stayed in place.
    private var moves = 0

    package init() {}
    private static let movesMax = 3

    /// The result of one member's placement function.
    package enum Answer: Codable, Sendable, Hashable {
        /// The replicas, by incarnation.
        case replicas([UInt64])
        /// The description of the error that the function threw.
        case failed(String)
    }

    /// The combined result of all members' answers.
    package enum Outcome {
        case replicas(Set<UInt64>)
        /// The group is suspended, for the given reason.
        case suspends(String)
    }

    /// Asks all members, perhaps again.
    package mutating func ask() {
        number += 1
        isOpen = true
        answers = [:]
    }

    /// Drops the open question and its plan.
    package mutating func cancel() {
        isOpen = false
        planned = nil
    }

    package mutating func note(_ answer: Answer, of node: UInt64, to question: UInt64) {
        if isOpen, question == number { answers[node] = answer }
    }

    /// The number of the question that a member has not answered.
    package func question(for node: UInt64) -> UInt64? { isOpen && answers[node] == nil ? number : nil }

    /// Closes the poll and returns its outcome, only once, when all of `members` have answered.
    package mutating func outcome(of plan: PlacementPlan, among members: [ClusterView.Member]) -> Outcome? {
        guard isOpen, members.allSatisfy({ answers[$0.incarnation] != nil }), let first = members.first else {
            return nil
        }
        isOpen = false
        let names = Dictionary(members.map { ($0.incarnation, $0.name) }) { first, _ in first }
        for member in members {
            if case .failed(let reason)? = answers[member.incarnation] {
                return .suspends("the placement \(plan) failed on \(member.name): \(reason)")
            }
        }
        guard case .replicas(let chosen)? = answers[first.incarnation] else { return nil }
        if let other = members.first(where: { answers[$0.incarnation] != answers[first.incarnation] }),
            case .replicas(let others)? = answers[other.incarnation]
        {
            func list(_ nodes: [UInt64]) -> String { nodes.map { names[$0] ?? "a stranger" }.joined(separator: ", ") }
            return .suspends(
                "the placement \(plan) gave [\(list(chosen))] on \(first.name), and [\(list(others))] on \(other.name)"
            )
        }
        guard chosen.allSatisfy({ names[$0] != nil }) else {
            return .suspends("the placement \(plan) gave nodes that do not host the group")
        }
        return chosen.isEmpty ? .suspends("the placement \(plan) gave no replicas") : .replicas(Set(chosen))
    }

    /// Plans `replicas` for the next view; returns false if they have moved too often.
    package mutating func plan(_ replicas: Set<UInt64>) -> Bool {
        moves += 1
        if moves <= Self.movesMax { planned = replicas }
        return moves <= Self.movesMax
    }

    package mutating func takePlanned() -> Set<UInt64>? { planned.take() }

    /// Notes that the replicas are where the placement wants them.
    package mutating func settle() {
        planned = nil
        moves = 0
    }
}
