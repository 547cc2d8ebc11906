import Lockstep

/// The Python classes for the types of some actors. Actors share the class of a type that has one name and one structure in all of them.
struct PythonTypes {
    private static let scalars = [
        "Void": "None", "Bool": "bool", "Double": "float", "String": "str", "[UInt8]": "bytes", "Data": "bytes",
    ]
    /// The types that `lockstep.wire` has under their Swift names.
    private static let known = Set(
        ["Int", "UInt"].flatMap { name in ["", "8", "16", "32", "64", "128"].map { name + $0 } } + [
            "Float", "Duration", "Decimal",
        ])

    /// The definitions of the classes, and those of the wrappers, which may name any class.
    private(set) var classes: [String] = []
    private(set) var wrappers: [String] = []
    var names = PythonNames(reserving: ["Actor", "Annotated", "Any", "Change", "Method", "NewType"])
    /// The Python name for each structure.
    private var defined: [String: String] = [:]
    private var unfinishedWrappers: Set<String> = []
    /// The structures of the types that methods throw.
    private let errors: Set<String>
    /// The names of all fields and methods. They hide the built-in types of the same names.
    private let members: Set<String>

    init(for actors: [HostedActor]) {
        errors = Set(actors.flatMap { actor in actor.methods.compactMap(\.failure).map(actor.schema.structure) })
        members = Set(
            actors.flatMap {
                $0.methods.map { String($0.name.prefix { $0 != "(" }) }
                    + $0.schema.types.values.flatMap(\.fields).map(\.name)
            }
            .map(\.snakeCased))
    }

    private func builtIn(_ name: String) -> String { members.contains(name) ? "builtins.\(name)" : name }

    func list(of element: String) -> String { "\(builtIn("list"))[\(element)]" }

    /// Returns the alternatives that an optional adds to the annotation of the type that it wraps.
    private static func nilAnnotation(around type: String, in schema: ActorSchema) -> String {
        var type = type
        var seen: Set<String> = []
        while seen.insert(type).inserted, case .single(let wrapped) = schema.types[type] { type = wrapped }
        return type.hasSuffix("?") ? " | wire.Some" : " | None"
    }

    /// Returns the annotation for a type, and defines the classes that it needs.
    ///
    /// - Parameter isKey: True for a member of a set, or the key of a dictionary.
    mutating func annotation(of type: String, in schema: ActorSchema, isKey: Bool = false) -> String {
        switch (type, schema.types[type]) {
        case ("[UInt8]", _), (_, nil):
            Self.scalars[type].map(builtIn) ?? (Self.known.contains(type) ? "wire.\(type)" : "Any")
        case ("UUID", .single("String")), ("Date", .single("Double")): "wire.\(type)"
        case (_, .optional(let wrapped)):
            annotation(of: wrapped, in: schema, isKey: isKey) + Self.nilAnnotation(around: wrapped, in: schema)
        case (_, .array(let element)) where isKey:
            "\(builtIn("tuple"))[\(annotation(of: element, in: schema, isKey: true)), ...]"
        case (_, .array(let element)): list(of: annotation(of: element, in: schema))
        case (_, .set(let element)):
            "\(builtIn(isKey ? "frozenset" : "set"))[\(annotation(of: element, in: schema, isKey: true))]"
        case (_, .dictionary(let key, let value)):
            "\(builtIn("dict"))[\(annotation(of: key, in: schema, isKey: true)), \(annotation(of: value, in: schema))]"
        case (_, .fields(_, isWhole: false)): "Any"
        case (_, .rawValues(let raw, _)) where raw != "String" && !raw.contains("Int"): annotation(of: raw, in: schema)
        case (_, let shape?): define(type, shape, in: schema)
        }
    }

    private mutating func define(_ type: String, _ shape: TypeShape, in schema: ActorSchema) -> String {
        let structure = schema.structure(of: type)
        if let name = defined[structure] { return unfinishedWrappers.contains(name) ? "Any" : name }
        let name = names.take(type.capitalizedWords, schema.type.capitalizedWords + type.capitalizedWords)
        defined[structure] = name
        let isError = errors.contains(structure)
        let summary = "The Swift type `\(type)`."
        switch shape {
        case .single(let wrapped):
            unfinishedWrappers.insert(name)
            let base = annotation(of: wrapped, in: schema)
            unfinishedWrappers.remove(name)
            wrappers.append(
                "\(name) = \(base == "Any" || base.hasSuffix("| None") || base.hasSuffix("| wire.Some") ? base : "NewType(\"\(name)\", \(base))")"
            )
        case .fields(let fields, _):
            let definition = dataclass(name + (isError ? "(lockstep.MethodError)" : ""), summary, fields, in: schema)
            classes.append(definition + (type.contains("<") ? "\n\n    _writes_nil = True" : ""))
        case .cases(let cases) where !isError && cases.allSatisfy(\.fields.isEmpty):
            classes.append(
                Self.enumeration("\(name)(wire.PlainCases)", summary, cases.map { ($0.name, $0.name.pythonLiteral) }))
        case .cases(let cases):
            defineCases(
                of: name, summary, isError, cases.map { ($0.name, "case=\($0.name.pythonLiteral)", $0.fields) },
                in: schema)
        case .rawValues(let raw, let values):
            let caseNames = schema.caseNames?[type].flatMap { $0.count == values.count ? $0 : nil } ?? values
            let cases = zip(caseNames, values).map { ($0, raw == "String" ? $1.pythonLiteral : $1) }
            if isError {
                defineCases(of: name, summary, true, cases.map { ($0, "raw=\($1)", []) }, in: schema)
            } else {
                classes.append(Self.enumeration("\(name)(enum.Enum)", summary, cases))
            }
        case .optional, .array, .set, .dictionary: preconditionFailure("a container needs no definition")
        }
        return name
    }

    private mutating func defineCases(
        of name: String, _ summary: String, _ isError: Bool,
        _ cases: [(name: String, option: String, fields: [TypeShape.Field])],
        in schema: ActorSchema
    ) {
        classes.append(
            "class \(name)(wire.Cases\(isError ? ", lockstep.MethodError" : "")):\n    \"\"\"\(summary) Each case is a subclass.\"\"\""
        )
        for each in cases {
            let heading = "\(names.take(name + each.name.capitalizedWords))(\(name), \(each.option))"
            let definition = dataclass(heading, "A case of `\(name)`.", each.fields, in: schema)
            classes.append(definition)
        }
    }

    private mutating func dataclass(
        _ heading: String, _ summary: String, _ fields: [TypeShape.Field], in schema: ActorSchema
    ) -> String {
        var attributes = PythonNames(reserving: ["add_note", "args", "builtins", "self", "wire", "with_traceback"])
        let annotations = fields.map { annotation(of: $0.type, in: schema) }
        // Only the last fields can have defaults.
        let required = annotations.lastIndex { !$0.hasSuffix("| None") } ?? -1
        let lines = zip(fields, annotations).enumerated().map { index, pair in
            let name = pair.0.name
            let attribute = attributes.take(pair.0.name.snakeCased)
            let annotation = attribute == name ? pair.1 : "Annotated[\(pair.1), wire.Name(\(name.pythonLiteral))]"
            return "\n    \(attribute): \(annotation)\(index > required ? " = None" : "")"
        }
        return "@wire.value\nclass \(heading):\n    \"\"\"\(summary)\"\"\"\(lines.isEmpty ? "" : "\n")\(lines.joined())"
    }

    private static func enumeration(_ heading: String, _ summary: String, _ cases: [(name: String, value: String)])
        -> String
    {
        var names = PythonNames()
        return "class \(heading):\n    \"\"\"\(summary)\"\"\"\n"
            + cases.map { "\n    \(names.take($0.name.snakeCased.uppercased())) = \($0.value)" }.joined()
    }
}

extension TypeShape {
    fileprivate var fields: [Field] {
        switch self {
        case .fields(let fields, _): fields
        case .cases(let cases): cases.flatMap(\.fields)
        default: []
        }
    }

    fileprivate var innerTypes: [String] {
        switch self {
        case .single(let inner), .optional(let inner), .array(let inner), .set(let inner), .rawValues(let inner, _):
            [inner]
        case .dictionary(let key, let value): [key, value]
        case .fields, .cases: fields.map(\.type)
        }
    }
}

extension ActorSchema {
    /// Returns some types, and all types inside them.
    func closure(of roots: [String]) -> Set<String> {
        var found = Set<String>()
        var waiting = roots
        while let type = waiting.popLast() {
            if found.insert(type).inserted { waiting += types[type]?.innerTypes ?? [] }
        }
        return found
    }

    /// Returns a text that is equal for two types if their names and their shapes are equal, also those of the types inside them.
    fileprivate func structure(of type: String) -> String {
        type + closure(of: [type]).sorted().map { "\n\($0) \(String(describing: types[$0]))" }.joined()
    }
}
