import LockstepCoreTesting

/// The model of a semaphore: clients acquire and release permits, and tokens never decrease. It also models a
/// read-write lock, where a writer takes all permits.
package struct SemaphoreModel: SequentialModel {
    /// An operation of a client, identified by number. Acquiring returns the token; releasing may return any value.
    package enum Input: Hashable, Sendable {
        /// Returns when the client has the given number of permits.
        case acquire(Int, permits: Int)
        /// Releases all of the client's permits.
        case release(Int)
    }

    /// The number of permits that each client holds, and the last token issued.
    package struct State: Hashable, Sendable {
        var permits: [Int: Int] = [:]
        var token: UInt64 = 0
    }

    /// The initial state: all permits are free.
    package let initial = State()
    private let permits: Int

    /// Makes the model of the given number of permits.
    package init(permits: Int) { self.permits = permits }

    /// Refuses more permits than are free, and a token that is smaller than an earlier one. A client that takes all
    /// permits must get a new token.
    package func step(_ state: State, _ input: Input, _ output: UInt64?) -> State? {
        var state = state
        switch input {
        case .acquire(let client, let wanted):
            let left = permits - state.permits.values.reduce(0, +)
            guard state.permits[client] == nil, wanted <= left else { return nil }
            if let output {
                guard output > state.token || output == state.token && wanted < permits else { return nil }
                state.token = output
            }
            state.permits[client] = wanted
        case .release(let client):
            state.permits[client] = nil
        }
        return state
    }
}
