import Lockstep
import Logging

/// An election for an office that one candidate of the cluster, the leader, holds at a time.
///
/// ```swift
/// let election = coordination.election("scheduler")
/// try await election.lead { term in try await schedule(term) }
/// ```
public struct Election: Sendable {
    static let prefix = "election/"

    private let gate: SharedGate
    private var coordinator: Coordinator.Handle { gate.coordination.coordinator }

    init(_ coordination: Coordination, _ name: String) {
        gate = SharedGate(coordination: coordination, key: Self.prefix + name, capacity: 1)
    }

    /// Stays a candidate, and runs a closure in each term that this process wins, until the closure ends.
    ///
    /// When the office is lost, the closure is cancelled, and the process stands again, also after its node was excluded. The same
    /// happens if the closure throws a `LockstepError` that `isTransient`, because a leader that is cut off sees its own calls fail first.
    ///
    /// - Parameters:
    ///   - candidate: The name under which other processes see this leader; by default, the name of the node or the client.
    ///   - body: Receives the term, which fences off former leaders.
    /// - Throws: Any other error of the closure; `CancellationError`; or `LockstepError` when the node is out of the cluster for good,
    ///   or the client is closed.
    public nonisolated(nonsending) func lead<Value>(
        as candidate: String? = nil, _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
    ) async throws -> Value {
        let group = coordinator.group
        var lastCode: LockstepError.Code?
        while true {
            do {
                return try await whileLeader(as: candidate ?? group.processName, body)
            } catch let error as LockstepError where error.isTransient {
                guard !gate.coordination.scopes.hasEnded, !group.hasLeft else { throw LockstepError.hasLeft }
                if error.code != lastCode {
                    group.logger?.notice(
                        "a candidate stands again", metadata: ["office": "\(gate.key)", "reason": "\(error)"])
                }
                lastCode = error.code
                try await LocalClock.sleep(for: Coordination.retryPause)
            }
        }
    }

    /// Waits to be elected, in the order of the candidates, and runs a closure as leader for one term.
    ///
    /// The closure is cancelled when the office is lost, no later than another candidate may hold it. When the closure
    /// ends, the office is free. See ``Coordination/Lock/withLock(timeout:_:)``.
    ///
    /// - Parameters:
    ///   - candidate: The name under which other processes see this leader.
    ///   - timeout: How long to wait; nil for ever.
    ///   - body: Receives the term, which fences off former leaders.
    public nonisolated(nonsending) func whileLeader<Value>(
        as candidate: String, timeout: Duration? = nil,
        _ body: nonisolated(nonsending) (FencingToken) async throws -> Value
    ) async throws -> Value {
        try await gate.during(weight: 1, label: candidate, isExclusive: true, within: timeout, body)
    }

    /// Waits to be elected, and stays leader until the caller resigns with ``Hold/release()``.
    public func campaign(as candidate: String, timeout: Duration? = nil) async throws -> Hold {
        try await gate.enter(weight: 1, label: candidate, within: timeout)
    }

    /// The present leader, nil if there is none. It is linearizable.
    public var leader: Leader? {
        get async throws { try await coordinator.office(gate.key).leader }
    }

    /// The leaders from now on, beginning with the present one; nil while there is none.
    ///
    /// The sequence has every leader whose term began after it was requested, unless the reader is very slow or its node
    /// joins again: then it skips to the present leader.
    public var leaders: Leaders { Leaders(office: gate.key, coordinator: coordinator) }

    /// The leaders of an office, one after the other.
    public struct Leaders: AsyncSequence, Sendable {
        let office: String
        let coordinator: Coordinator.Handle

        /// Returns an iterator that begins with the present leader.
        public func makeAsyncIterator() -> Iterator {
            Iterator(office: office, coordinator: coordinator, changes: coordinator.group.changes.makeAsyncIterator())
        }

        /// Reads the leaders.
        public struct Iterator: AsyncIteratorProtocol, Sendable {
            fileprivate let office: String
            fileprivate let coordinator: Coordinator.Handle
            fileprivate var changes: Changes<Coordinator.Change>.Iterator
            /// The version up to which the reader knows everything; nil before the first look.
            private var known: UInt64?

            fileprivate init(
                office: String, coordinator: Coordinator.Handle, changes: Changes<Coordinator.Change>.Iterator
            ) {
                self.office = office
                self.coordinator = coordinator
                self.changes = changes
            }

            /// Waits for the next leader.
            ///
            /// - Throws: `LockstepError` when this node is out of the cluster for good, or `CancellationError`.
            public mutating func next() async throws -> Leader?? {
                guard let known else { return try await look() }
                while true {
                    switch try await changes.next() {
                    case .change(.leads(office, let leader), let cursor)? where cursor.version > known:
                        return .some(leader)
                    case .lagged?: return try await look()
                    default: break
                    }
                }
            }

            /// Returns the present leader, even if it was returned before.
            private mutating func look() async throws -> Leader?? {
                // If the query fails, the next call must ask again instead of passing over the gap.
                known = nil
                let present = try await coordinator.group.outlivingInterruptions { [coordinator, office] in
                    try await coordinator.office(office)
                }
                known = present.version
                return .some(present.leader)
            }
        }
    }
}

/// The leader of an election, and its term.
@Wire
public struct Leader: Codable, Sendable, Hashable {
    /// The name that the candidate gave.
    public let name: String
    /// The number of its term, which is greater than that of every leader before.
    public let term: FencingToken
}

/// The state of an election at a version.
@Wire
struct Office: Codable, Sendable {
    let leader: Leader?
    let version: UInt64
}

extension Coordination {
    /// The election for an office.
    public func election(_ office: String) -> Election { Election(self, office) }
}
