extension Coordination {
    /// A number that all members add to.
    ///
    /// ```swift
    /// let orders = coordination.counter("orders")
    /// let number = try await orders.add(1)
    /// ```
    public struct Counter: Sendable {
        private let store: Store.Handle
        private let name: String

        init(_ store: Store.Handle, _ name: String) {
            self.store = store
            self.name = name
        }

        /// Adds or subtracts atomically, and returns the sum right after this change.
        ///
        /// - Throws: `LockstepError.Code.invalid` if the sum does not fit; or another `LockstepError`. If the outcome is
        ///   unknown, adding again may add twice.
        @discardableResult
        public func add(_ amount: Int = 1) async throws -> Int { try await store.add(amount, to: name) }

        /// The present sum. It is linearizable.
        public var value: Int {
            get async throws { try await store.count(of: name) }
        }
    }

    /// The counter of a name, which is 0 at first.
    public func counter(_ name: String) -> Counter { Counter(store, name) }
}
