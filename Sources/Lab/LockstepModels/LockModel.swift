import LockstepCoreTesting

/// The model of a lock or an election: one client holds it at a time, and its tokens grow.
///
/// ```swift
/// try checkLinearizability(of: history.operations, against: LockModel())
/// ```
package struct LockModel: SequentialModel {
    /// An operation of a client, identified by number. Acquiring returns the token; releasing may return any value.
    package enum Input: Hashable, Sendable {
        /// Returns when the client has the lock.
        case acquire(Int)
        /// Does nothing unless the client holds the lock.
        case release(Int)
    }

    /// The holder of the lock, and the last token issued.
    package struct State: Hashable, Sendable {
        var holder: Int?
        var token: UInt64 = 0
    }

    /// The initial state: the lock is free.
    package let initial = State()

    /// Makes the model.
    package init() {}

    /// Refuses a token that does not grow, and one that is issued while the lock is held.
    package func step(_ state: State, _ input: Input, _ output: UInt64?) -> State? {
        switch input {
        case .acquire(let client):
            guard state.holder == nil else { return nil }
            guard let output else { return State(holder: client, token: state.token) }
            return output > state.token ? State(holder: client, token: output) : nil
        case .release(let client):
            return State(holder: state.holder == client ? nil : state.holder, token: state.token)
        }
    }
}
