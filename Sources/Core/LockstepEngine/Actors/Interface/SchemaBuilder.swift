@_spi(Services) import LockstepEncoding

/// Collects the schema of a replicated actor. Code that ``Replicated(level:)`` generates fills it.
@_documentation(visibility: internal)
public struct SchemaBuilder {
    private let type: String
    private let level: Int
    private let isViewAware: Bool
    private let change: Any.Type?
    private let describer = TypeDescriber()
    private var methods: [ActorSchema.Method] = []
    private var properties: [String: String] = [:]
    private var effectDefaults = EffectDefaults()
    private var keyedMaps: [KeyedMapNames] = []
    private var formerNames: [String: [KeyedMapNames.Former]] = [:]
    private var variables = ActorVariables()
    private var migrationLevels: [Int] = []
    private var hasStoredMaps = false

    /// Creates an empty schema for an actor type at a level.
    public init(_ type: Any.Type, level: Int = 1) {
        self.type = "\(type)"
        self.level = level
        isViewAware = type is any ViewAware.Type
        change = (type as? any ReplicatedActor.Type)?.publishedType
    }

    /// Adds a method.
    ///
    /// - Parameters:
    ///   - number: ``ActorSchema/number(of:)`` of the name, or ``ActorSchema/number(of:taking:)``.
    ///   - name: The full name, such as `receive(_:of:)`.
    ///   - oldName: The full name in earlier releases, if it was different.
    ///   - kind: How the method's calls run.
    ///   - parameters: The types of the parameters.
    ///   - result: The type of the result.
    ///   - failure: The type of the errors, if the method names one.
    ///   - names: The names of the parameters.
    ///   - keys: The names of the parameters that are keys.
    public mutating func add(
        _ number: UInt32, _ name: String, renamedFrom oldName: String? = nil, kind: ActorSchema.Method.Kind = .update,
        taking parameters: [any Sendable.Type], returning result: any Sendable.Type, throwing failure: Any.Type? = nil,
        named names: [String]? = nil, keys: [String]? = nil
    ) {
        var method = ActorSchema.Method(
            number: number, name: name, oldName: oldName, kind: kind,
            signature: (parameters + [result]).map { describer.describe($0) },
            failure: failure.map { describer.describe($0) }, keys: keys)
        method.parameters.types = parameters.compactMap { $0 as? any (Decodable & Sendable).Type }
        method.parameters.result = result
        method.parameterNames = names
        methods.append(method)
    }

    /// Adds a form of the last method, which omits one parameter more than the form before.
    ///
    /// - Parameters:
    ///   - number: The number of a method without the omitted parameters.
    ///   - name: The full name of such a method.
    ///   - place: The position of the parameter, from 0.
    ///   - value: The default value of the parameter.
    public mutating func addForm(_ number: UInt32, _ name: String, omitting place: Int, _ value: some Encodable) {
        guard let last = methods.indices.last else { return }
        let form = ShorterForm(number: number, name: name, place: place, value: TypeDescriber.encoded(value) ?? [])
        methods[last].shorterForms = (methods[last].shorterForms ?? []) + [form]
    }

    /// Adds the default of a value in a case of the actor's `Effect`. The closure only supplies the type and is never called.
    public mutating func addDefault<Effect, Value>(
        ofEffect name: String, named key: String, _ read: (Effect) throws -> Value, _ value: Value
    ) {
        guard let value = value as? any Encodable else { return }
        effectDefaults.values[name, default: [:]][key] = TypeDescriber.encoded(value)
    }

    /// Notes that the arguments of the last method carry calls of other methods.
    package mutating func addInnerCalls(_ calls: @escaping InnerCalls) {
        methods[methods.count - 1].parameters.innerCalls = calls
    }

    /// Adds a replicated property. The closure only supplies the type and is never called.
    public mutating func add<Actor: ReplicatedActor, Value>(property name: String, _ value: (isolated Actor) -> Value) {
        properties[name] = describer.describe(Value.self)
    }

    /// Adds the next former form of a property, which is compared with the earlier releases. `up` only supplies the type and is never called.
    public mutating func add<Old: Codable & Sendable, New>(
        formOf property: String, named name: String, before level: Int, up: (Old) -> New
    ) {
        formerNames[property, default: []].append(KeyedMapNames.Former(name, before: level, isReversible: false))
        properties[name] = describer.describe(Old.self)
    }

    /// Adds a stored map.
    package mutating func add(storedMap name: String, _ type: any StoredCollection.Type) {
        properties[name] = describer.describe(type)
        hasStoredMaps = true
    }

    /// Adds a variable of an actor by key.
    ///
    /// - Parameters:
    ///   - name: The name under which the variable is stored.
    ///   - former: Each former name, the oldest first, with the level that has replaced it.
    ///   - level: The level in the variable's `@Since`, if it has one.
    public mutating func add(variable name: String, former: [(name: String, level: Int)], since level: Int? = nil) {
        variables.firstLevels[name] = level
        // The keyed map of the actors says whether their migrations are reversible.
        variables.names.append(
            KeyedMapNames(name, former: former.map { .init($0.name, before: $0.level, isReversible: true) }))
    }

    /// Adds the initial value of a variable of an actor by key.
    public mutating func add<Value>(initialValue value: Value?, of name: String) {
        // The compiler has reported a type that is not `Codable`.
        guard let value = value as? any Encodable else { return }
        // A standard collection and a replicated collection have one encoding, but different hashes.
        variables.initialValues[name] = FNV1a.hash64(TypeDescriber.encoded(value) ?? [])
    }

    /// Adds a ``Migration(to:)``.
    public mutating func add(migrationTo level: Int) { migrationLevels.append(level) }

    /// Adds the names of a keyed map. The map's former types count as properties, so they are compared with the earlier releases.
    package mutating func add(keyedMap names: KeyedMapNames, formerTypes: [any Sendable.Type]) {
        keyedMaps.append(names)
        for (former, type) in zip(names.former, formerTypes) { properties[former.name] = describer.describe(type) }
    }

    /// The schema collected so far.
    public var schema: ActorSchema {
        let change = change.map { describer.describe($0) }
        var schema = ActorSchema(
            type: type, level: level, methods: methods, properties: properties, types: describer.shapes,
            isViewAware: isViewAware)
        schema.change = change
        schema.caseNames = describer.caseNames.isEmpty ? nil : describer.caseNames
        schema.local = LocalSchema(
            references: describer.references, partialTypes: describer.partialTypes, effectDefaults: effectDefaults)
        schema.local.hasStoredMaps = hasStoredMaps
        schema.keyedMaps = keyedMaps.isEmpty ? nil : keyedMaps
        let migrated = formerNames.sorted { $0.key < $1.key }.map { KeyedMapNames($0.key, former: $0.value) }
        schema.migratedProperties = migrated.isEmpty ? nil : migrated
        schema.variables = variables.names.isEmpty ? nil : variables
        schema.migrationLevels = migrationLevels.isEmpty ? nil : migrationLevels
        return schema
    }
}

extension ReplicatedActor {
    fileprivate static var publishedType: Any.Type? { Change.self == Never.self ? nil : Change.self }
}
