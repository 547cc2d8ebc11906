/// A value, and its version.
public struct Versioned<Value: Sendable>: Sendable {
    /// The stored value.
    public let value: Value
    /// The value's version, greater than that of every earlier value. Across a restore, versions grow as a ``FencingToken`` does.
    public let version: UInt64
}

extension Versioned: Equatable where Value: Equatable {}

/// One value that all members share, with compare and set.
///
/// ```swift
/// let plan = coordination.register("plan", of: Plan.self)
/// let present = try await plan.get()
/// let isMine = try await plan.set(next, replacing: present?.version ?? 0) != nil
/// ```
public struct Register<Value: Codable & Sendable>: Sendable {
    private let map: SharedMap<Value>
    private let name: String

    init(_ store: Store.Handle, _ name: String) {
        map = SharedMap(store, shelf: "register")
        self.name = name
    }

    /// The present value, nil if there is none. It is linearizable.
    public func get() async throws -> Versioned<Value>? { try await map.get(name) }

    /// Replaces the value, or removes it with nil, and returns its version.
    @discardableResult
    public func set(_ value: Value?) async throws -> UInt64 { try await map.set(value, for: name) }

    /// Replaces a value that still has `version`, 0 for no value, and returns its new version; nil if it has another.
    public func set(_ value: Value?, replacing version: UInt64) async throws -> UInt64? {
        try await map.set(value, for: name, replacing: version)
    }
}

extension Coordination {
    /// The register of a name, whose values are of one type on all members.
    public func register<Value>(_ name: String, of type: Value.Type) -> Register<Value> { Register(store, name) }
}
