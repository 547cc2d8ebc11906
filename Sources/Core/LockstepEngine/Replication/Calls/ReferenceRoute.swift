import Synchronization

/// Finds the groups and the sharded actors that the references and the decoded handles of a node or a client name.
package protocol ReferenceDirectory: AnyObject, Sendable {
    /// The scope in which results are decoded.
    var scope: ReferenceScope { get }

    /// Returns the route through which the handles of an actor type call, without asking a member. The handle checks the route's type.
    ///
    /// - Parameter hasShards: True if the handle expects shards.
    func route(ofHandle name: GroupID, of type: Any.Type, hasShards: Bool) throws(LockstepError) -> any ReferenceRoute

    /// Returns the route for references of a type, which is an actor or the stub of a protocol.
    nonisolated(nonsending) func route(to group: GroupID, as type: any Sendable.Type) async throws -> any ReferenceRoute

    /// Forgets a route if an error shows that it is outdated. Returns true if the call has not run, and a new route may take it.
    nonisolated(nonsending) func discard(
        _ route: any ReferenceRoute, to group: GroupID, as type: any Sendable.Type, after error: LockstepError
    ) async -> Bool
}

/// A group or a sharded actor, as references and decoded handles call it.
package protocol ReferenceRoute: AnyObject, Sendable {
    var schema: ActorSchema { get }
    /// The actor's type; nil if the route knows only its schema.
    var actorType: Any.Type? { get }
    var referenceMethods: ReferenceMethods { get }
    /// True once the actor is known to be deleted.
    var isDeleted: Bool { get }

    nonisolated(nonsending) func result<Value: Codable & Sendable>(of call: ReferenceCall) async throws -> Value

    /// Runs a method without a result.
    nonisolated(nonsending) func run(_ call: ReferenceCall) async throws
}

/// A method that was found to agree with a reference's declaration.
package final class ReferenceMethod: Sendable {
    package let name: String
    package let isQuery: Bool
    /// The positions of the keys among a call's arguments; nil unless the method is keyed.
    package let keyPlaces: [Int]?
    /// True if the key of the actor's ID comes before the arguments.
    let takesKey: Bool
    fileprivate let number: UInt32
    /// The forms that omit default values, each with the position among a call's arguments that it omits.
    fileprivate let shorterForms: [(number: UInt32, place: Int, value: [UInt8])]

    /// - Parameter form: The index of the declared form in `method.forms`.
    init(_ method: ActorSchema.Method, form: Int) {
        let shorter = method.shorterForms ?? []
        let omitted = shorter.prefix(form).map(\.place)
        let given = (method.parameterNames ?? []).enumerated().dropFirst(method.takesKey ? 1 : 0)
            .filter { !omitted.contains($0.offset) }
        name = method.name
        isQuery = method.isQuery
        takesKey = method.takesKey
        number = method.numbers[form]
        keyPlaces = method.keys.map { keys in given.indices.filter { keys.contains(given[$0].element) } }
        shorterForms = shorter.dropFirst(form).compactMap { form in
            given.firstIndex { $0.offset == form.place }.map { (form.number, $0, form.value) }
        }
    }
}

/// The methods of one route that references have called. Parsing a target and comparing its types takes longer than a call.
package final class ReferenceMethods: Sendable {
    private struct Key: Hashable {
        let type: ObjectIdentifier
        let target: String
    }

    private let methods = Mutex<[Key: ReferenceMethod]>([:])

    package init() {}

    /// The method for the type of a reference and Swift's identifier of a target, which has the method's signature.
    subscript(type: Any.Type, target: String) -> ReferenceMethod? {
        get { methods.withLock { $0[Key(type: ObjectIdentifier(type), target: target)] } }
        set { methods.withLock { $0[Key(type: ObjectIdentifier(type), target: target)] = newValue } }
    }
}

/// A call through a reference. Like the call of a handle, it travels in the shortest form, which older releases know too.
package struct ReferenceCall: Sendable {
    package let method: ReferenceMethod
    package let key: ActorID.Key?
    package let arguments: [any Codable & Sendable]
    /// The number that travels with the call.
    package private(set) var number: UInt32
    private var omitted: [Int] = []

    init(_ method: ReferenceMethod, key: ActorID.Key?, arguments: [any Codable & Sendable]) {
        self.method = method
        self.key = key
        self.arguments = arguments
        number = method.number
        for form in method.shorterForms {
            guard form.place < arguments.count, TypeDescriber.encoded(arguments[form.place]) == form.value else {
                break
            }
            number = form.number
            omitted.append(form.place)
        }
    }

    package func encode(into call: inout CallArguments) throws {
        if let key { call.add(encodedBytes: key.bytes) }
        for place in arguments.indices where !omitted.contains(place) { try call.add(arguments[place]) }
    }
}

extension ActorSchema.Method {
    /// True for a method of an actor by key, whose first parameter is that key.
    package var takesKey: Bool { parameterNames?.first == "self" && keys?.contains("self") == true }
}

extension ActorSchema {
    /// True for the group that has the name of a sharded actor, and records which shard has which keys.
    package var isShardMap: Bool { type == "ShardMap" && methods.contains { $0.name == "shardType()" } }
}
