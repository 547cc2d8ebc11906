/// The searches for the state of this node's replicas. Each asks one member after another until one sends it.
///
/// Each question has a number of its own, which comes back with the answer.
struct StateSearches {
    private var searches: [Int: Search] = [:]
    private var lastRequest: UInt64 = 0

    private struct Search {
        let group: GroupID
        let sources: [UInt64]
        let view: UInt64
        let began: Int64
        var next = 0
        /// The last question.
        var request: UInt64 = 0
        /// True if the state is arriving, or has arrived.
        var isAnswered = false
        /// The members that cannot send the state at all, with their reasons.
        var failures: [UInt64: String] = [:]

        var source: UInt64 { sources[(max(next, 1) - 1) % sources.count] }
    }

    /// A request for a group's state, and the member to send it to.
    struct Question: Equatable {
        let request: UInt64
        let source: UInt64
        let group: GroupID
        let view: UInt64
        /// True if every source has been asked before.
        let isRepeated: Bool
    }

    /// The next step of a search.
    enum Step: Equatable {
        case ask(Question)
        /// No member can send the state.
        case isHopeless(view: UInt64, reasons: [String])
        /// The state is not needed, or is already arriving.
        case isOver
    }

    /// Begins a search for a replica's state in a view, superseding its earlier requests.
    mutating func begin(_ sources: [UInt64], for group: GroupID, groupIndex: Int, in view: UInt64) {
        precondition(!sources.isEmpty, "a state transfer needs at least one source")
        var search = Search(group: group, sources: sources, view: view, began: now())
        if let former = searches[groupIndex], former.view == view, former.group == group {
            search.failures = former.failures
        }
        searches[groupIndex] = search
    }

    /// Ends the searches that no member has answered.
    mutating func endOpen() { searches = searches.filter { $0.value.isAnswered } }

    /// The questions that a node has not answered.
    func open(at source: UInt64) -> [UInt64] {
        searches.values.filter { !$0.isAnswered && $0.request != 0 && $0.source == source }.map(\.request).sorted()
    }

    /// Returns the next step of the search for a group's state.
    mutating func next(_ groupIndex: Int) -> Step {
        guard var search = searches[groupIndex], !search.isAnswered else { return .isOver }
        for _ in search.sources {
            search.next += 1
            guard search.failures[search.source] == nil else { continue }
            lastRequest += 1
            search.request = lastRequest
            searches[groupIndex] = search
            return .ask(
                Question(
                    request: lastRequest, source: search.source, group: search.group, view: search.view,
                    isRepeated: search.next > search.sources.count))
        }
        return .isHopeless(view: search.view, reasons: Set(search.failures.values).sorted())
    }

    /// Accepts an incoming state and returns its group, view and source; nil if it is no longer needed.
    mutating func accept(_ request: UInt64) -> (groupIndex: Int, view: UInt64, source: UInt64)? {
        guard let (groupIndex, search) = searches.first(where: { $1.request == request }), !search.isAnswered else {
            return nil
        }
        searches[groupIndex]?.isAnswered = true
        return (groupIndex, search.view, search.source)
    }

    /// Records that the asked member lacks the state, or cannot send it for `reason`. Returns the group whose search is
    /// to go on; nil if the search has been answered, or is over.
    mutating func refuse(_ request: UInt64, because reason: String?) -> Int? {
        guard let (groupIndex, search) = searches.first(where: { $1.request == request }) else { return nil }
        if let reason { searches[groupIndex]?.failures[search.source] = reason }
        guard !search.isAnswered else { return nil }
        // Further replies to this request are ignored.
        searches[groupIndex]?.request = 0
        return groupIndex
    }

    /// Returns the latest request, the latest source and the start time of a group's last search.
    func progress(of groupIndex: Int) -> (request: UInt64, source: UInt64, began: Int64)? {
        searches[groupIndex].map { ($0.request, $0.source, $0.began) }
    }
}
