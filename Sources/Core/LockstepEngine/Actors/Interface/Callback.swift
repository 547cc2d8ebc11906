/// An update of another group that a service keeps in its state, and calls without knowing the type of that group.
///
/// A service declares a protocol with the update, and makes the callback from a handle whose actor conforms. So no program names a method.
@_spi(Services)
public struct Callback<Argument: Codable & Sendable>: Sendable, Hashable, Codable {
    /// The group that is called.
    public let group: GroupID
    let actorType: String
    let method: UInt32

    /// Refers to an update that takes one `Argument`. Its group need not exist yet.
    ///
    /// - Parameters:
    ///   - type: The actor of the group.
    ///   - group: The group's name. The group must have no shards.
    ///   - method: The full name of the update, such as `page(_:)`.
    /// - Throws: ``LockstepError/Code/methodUnavailable`` if the actor has no such update.
    public init(_ type: (some ReplicatedActor).Type, in group: GroupID, method: String) throws(LockstepError) {
        let schema = type.cachedSchema
        let found = schema.methods.flatMap(\.forms).first {
            [$0.name, $0.oldName].contains(method) && $0.kind == .update
                && $0.parameters.types.elementsEqual([Argument.self]) { $0 == $1 }
        }
        guard let found else {
            throw LockstepError(
                .methodUnavailable,
                "\(schema.type) has no update \"\(method)\" that takes one \(Argument.self). Give the full name of such a method."
            )
        }
        self.group = group
        actorType = schema.type
        self.method = found.number
    }
}

extension ReplicatedActor {
    /// Leaves a call of a callback, with the guarantees of ``call(_:)``.
    @_spi(Services)
    @discardableResult
    public func call<Argument>(_ callback: Callback<Argument>, with argument: Argument) -> EffectID {
        Outlet(actorSystem, callback.group, actorType: callback.actorType).leave(callback.method) {
            try $0.add(argument)
        }
    }
}
