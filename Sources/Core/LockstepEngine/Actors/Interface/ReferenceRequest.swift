import Distributed

/// A call as Swift passes it to the actor system, before it is compared with the actor's schema.
struct ReferenceRequest {
    let id: ActorID
    /// The type of the reference: an actor, or the stub of a `@Resolvable` protocol.
    let type: any Sendable.Type
    let target: RemoteCallTarget
    let arguments: [any Codable & Sendable]
    let result: Any.Type

    /// Returns the call for a route, or throws if the route's actor has no such method.
    func call(on route: any ReferenceRoute) throws -> ReferenceCall {
        let known = route.referenceMethods[type, target.identifier]
        let method = try known ?? findMethod(on: route)
        if known == nil { route.referenceMethods[type, target.identifier] = method }
        if method.takesKey, id.key == nil {
            throw LockstepError(
                .schemaMismatch,
                "\(route.schema.type) has one actor for each key, and the ID has no key. Resolve `ActorID(_:key:)`.")
        }
        if !method.takesKey, id.key != nil {
            throw LockstepError(
                .schemaMismatch, "\(route.schema.type) has no actors by key, and the ID has a key. Leave the key out.")
        }
        try id.checkKey()
        return ReferenceCall(method, key: id.key, arguments: arguments)
    }

    /// Returns an error whose message begins with the group and the type of the reference.
    func naming(_ error: LockstepError) -> LockstepError {
        var named = LockstepError(
            error.code, "\"\(id.group)\" cannot be called as \(type). \(error.message)", cause: error.cause)
        named.isFinal = error.isFinal
        return named
    }

    private var isStub: Bool { type is any _DistributedActorStub.Type }

    private func findMethod(on route: any ReferenceRoute) throws -> ReferenceMethod {
        let schema = route.schema
        if !isStub { try checkType(on: route) }
        let name = methodName(inTarget: "\(target)")
        let named = schema.methods.filter { $0.name == name }
        guard named.count <= 1 else {
            throw LockstepError(.unsupported, "\(name) is overloaded: call it through the group's handle.")
        }
        // A protocol may be older than the actor, and have a former name or fewer parameters.
        let former = schema.methods.compactMap { method in
            method.forms.firstIndex { $0.oldName == name }.map { (method, $0) }
        }
        guard let (method, form) = named.first.map({ ($0, 0) }) ?? (isStub ? former.first : nil) else {
            throw missing(name, in: schema)
        }
        guard method.kind != .direct else {
            throw LockstepError(
                .unsupported,
                "\(name) is a direct method, so it needs a member: call it through the handle's `on` or `next`.")
        }
        try checkSignature(of: method, form: form, on: route)
        return ReferenceMethod(method, form: form)
    }

    private func checkType(on route: any ReferenceRoute) throws {
        guard type is any ReplicatedActor.Type else {
            throw LockstepError(.unsupported, "\(type) is not replicated. Put @Replicated before its declaration.")
        }
        // For a client, the member has compared the schemas.
        guard let hosted = route.actorType, hosted != type else { return }
        throw LockstepError(.schemaMismatch, "The group is of \(route.schema.type). Resolve it as that type.")
    }

    private func checkSignature(of method: ActorSchema.Method, form: Int, on route: any ReferenceRoute) throws {
        func declaredType<Value: Codable>(of value: Value) -> Any.Type { Value.self }
        let types = arguments.map { declaredType(of: $0) } + [result]
        let keyCount = method.takesKey ? 1 : 0
        guard isStub else {
            // A method in an extension may have the name of a replicated method.
            let declared: [Any.Type?] =
                method.parameters.types.dropFirst(keyCount).map { $0 } + [method.parameters.result]
            guard declared.elementsEqual(types, by: { $0 == $1 }) else { throw missing(method.name, in: route.schema) }
            return
        }
        let signature = Array(method.forms[form].signature.dropFirst(keyCount))
        var difference = route.schema.difference(ofStub: types, from: signature, of: method.name)
        // The replica of a member hands over its result as it is, without an encoding.
        if difference == nil, let hosted = method.parameters.result, hosted != result {
            difference = "\(method.name) returns \(String(reflecting: hosted)), not \(String(reflecting: result))"
        }
        guard let difference else { return }
        throw LockstepError(
            .schemaMismatch,
            "The protocol differs from \(route.schema.type): \(difference). Declare the method as the actor does.")
    }

    private func missing(_ name: String, in schema: ActorSchema) -> LockstepError {
        LockstepError(
            isStub ? .schemaMismatch : .unsupported,
            "\(name) is not a replicated method of \(schema.type): declare it in the body of the actor.")
    }
}

/// Returns the method in Swift's description of a target: `receive(_:of:)` in `Shop.Inventory.receive(_:of:)`.
func methodName(inTarget description: String) -> String {
    var start = description.startIndex
    var isQuoted = false
    for index in description.indices {
        switch description[index] {
        case "`": isQuoted.toggle()
        case "." where !isQuoted: start = description.index(after: index)
        case "(" where !isQuoted: return description[start...].filter { $0 != "`" }
        default: break
        }
    }
    return String(description[start...])
}
