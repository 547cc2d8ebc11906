import Lockstep

/// An election for an office that one candidate of the cluster, the leader, holds at a time.
///
/// ```swift
/// let election = coordination.election("scheduler")
/// try await election.whileLeader(as: "a") { term in try await schedule(term) }
/// ```
public struct Election: Sendable {
    static let prefix = "election/"

    private let gate: SharedGate
    private var coordinator: Coordinator.Handle { gate.coordination.coordinator }

    init(_ coordination: Coordination, _ name: String) {
        gate = SharedGate(coordination: coordination, key: Self.prefix + name, capacity: 1)
    }

    /// Waits to be elected, in the order of the candidates, and runs a closure as leader.
    ///
    /// The closure is cancelled when the office is lost, no later than another candidate may hold it. When the closure
    /// ends, the office is free. See ``Lock/withLock(timeout:_:)``.
    ///
    /// - Parameters:
    ///   - candidate: The name under which other processes see this leader.
    ///   - timeout: How long to wait; nil for ever.
    ///   - body: Receives the term, which fences off former leaders.
    public func whileLeader<Value: Sendable>(
        as candidate: String, timeout: Duration? = nil,
        _ body: @escaping @Sendable (FencingToken) async throws -> Value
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
    /// The sequence has every leader whose term began after it was requested, unless the reader is very slow: then it
    /// skips to the present leader.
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
        public struct Iterator: AsyncIteratorProtocol {
            fileprivate let office: String
            fileprivate let coordinator: Coordinator.Handle
            fileprivate var changes: Changes<Coordinator>.Iterator
            /// The version up to which the reader knows everything; nil before the first look.
            private var known: UInt64?

            fileprivate init(office: String, coordinator: Coordinator.Handle, changes: Changes<Coordinator>.Iterator) {
                (self.office, self.coordinator, self.changes) = (office, coordinator, changes)
            }

            /// Waits for the next leader.
            ///
            /// - Throws: `LockstepError` when this node is out of the cluster, or `CancellationError`.
            public mutating func next() async throws -> Leader?? {
                guard let known else { return try await look() }
                while true {
                    switch try await changes.next() {
                    case .change(.leads(office, let leader), let version)? where version > known: return .some(leader)
                    case .lagged?: return try await look()
                    default: break
                    }
                }
            }

            /// Returns the present leader, even if it was returned before.
            private mutating func look() async throws -> Leader?? {
                let present = try await coordinator.office(office)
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
