/// The index of one variable that is marked ``Indexed()``. A key path such as `\.balance` names it.
@_documentation(visibility: internal)
public struct ActorIndex<State, Value: Comparable & Codable & Sendable>: Sendable {
    /// The name of the variable in snapshots.
    @usableFromInline let name: String
    @usableFromInline let variable: @Sendable (State) -> Value?

    /// Creates the index of a variable.
    @inlinable
    public init(_ name: String, _ variable: any KeyPath<State, Value> & Sendable) {
        self.name = name
        self.variable = { $0[keyPath: variable] }
    }

    /// Creates the index of an optional variable.
    @inlinable
    public init(_ name: String, _ variable: any KeyPath<State, Value?> & Sendable) {
        self.name = name
        self.variable = { $0[keyPath: variable] }
    }

    /// Refuses any other variable.
    @available(*, unavailable, message: "a variable with '@Indexed' must be 'Comparable'")
    public init<Variable>(_ name: String, _ variable: any KeyPath<State, Variable> & Sendable) where Value == Int {
        preconditionFailure("an unavailable initializer cannot be called")
    }

    /// Returns the place at which an actor is listed; nil if the actor is not listed. A NaN has no place in any order.
    @inlinable
    func place(of state: State?, _ digest: UInt64) -> IndexPlace<Value>? {
        guard let state, let value = variable(state), value == value else { return nil }
        return IndexPlace(value: value, digest: digest)
    }
}
