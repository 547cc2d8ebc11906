/// Compares types of two members, and their nested types.
struct TypeComparison {
    /// The differences that a comparison allows, beside optional fields.
    struct Rules {
        var allowsMoreCasesHere = false
        var allowsMoreCasesThere = false
        /// True if the other side, such as a disk, never reads the values of this side.
        var isOneWay = false
        /// True if the two sides share a state, in which a renamed field would lose its value.
        var refusesRenamedFields = false
    }

    let here: String
    let there: String
    private let types: [String: TypeShape]
    private let others: [String: TypeShape]
    private let caseNames: (here: [String: [String]], there: [String: [String]])
    private let rules: Rules
    /// The pairs whose comparison has begun, since a type may contain itself.
    private var compared: Set<Pair> = []

    private struct Pair: Hashable {
        let type: String
        let other: String
    }

    init(_ schema: ActorSchema, _ other: ActorSchema, here: String, there: String, _ rules: Rules) {
        self.here = here
        self.there = there
        self.rules = rules
        types = schema.types
        others = other.types
        caseNames = (schema.caseNames ?? [:], other.caseNames ?? [:])
    }

    /// Describes how the two types of `subject` differ; nil if the rules allow all differences.
    mutating func difference(_ type: String, _ other: String, of subject: String) -> String? {
        difference(type, other, at: Place(subject: subject, type: type))
    }

    /// The path being compared, such as `receive(_:of:) argument 2, Order.lines[].price`.
    private struct Place {
        let subject: String
        let type: String
        var path = ""

        func inside(_ step: String) -> Place {
            var place = self
            place.path += step
            return place
        }

        var words: String { path.isEmpty ? subject : "\(subject), \(type)\(path)," }
    }

    private mutating func difference(_ type: String, _ other: String, at place: Place) -> String? {
        let type = types.withoutWrappers(type)
        let other = others.withoutWrappers(other)
        guard compared.insert(Pair(type: type, other: other)).inserted else { return nil }
        switch (types[type], others[other]) {
        case (.optional(let one)?, .optional(let two)?): return difference(one, two, at: place)
        case (.optional(let one)?, _) where rules.isOneWay: return difference(one, other, at: place)
        case (.array(let one)?, .array(let two)?), (.set(let one)?, .set(let two)?):
            return difference(one, two, at: place.inside("[]"))
        case (.dictionary(let key, let value)?, .dictionary(let otherKey, let otherValue)?):
            return difference(key, otherKey, at: place.inside(".keys[]"))
                ?? difference(value, otherValue, at: place.inside(".values[]"))
        case (.fields(let fields, let isWhole)?, .fields(let otherFields, let otherIsWhole)?):
            return difference(fields, isWhole, otherFields, otherIsWhole, at: place)
        case (.cases(let cases)?, .cases(let otherCases)?): return difference(cases, otherCases, at: place)
        case (.rawValues(let one, let values)?, .rawValues(let two, let otherValues)?):
            let named = Self.values(values, named: caseNames.here[type])
            let otherNamed = Self.values(otherValues, named: caseNames.there[other])
            return difference(one, two, at: place) ?? movedCase(named, otherNamed, at: place)
                ?? missingCase(Set(values), Set(otherValues), at: place)
        case (let shape, let otherShape):
            if type != other { return "\(place.words) is \(type) on \(here), and \(other) on \(there)" }
            // A shape that only one side knows cannot be compared.
            guard let shape, let otherShape, shape != otherShape else { return nil }
            return "\(place.words) is \(type), \(shape.kind) on \(here), and \(otherShape.kind) on \(there)"
        }
    }

    private mutating func difference(
        _ fields: [TypeShape.Field], _ isWhole: Bool, _ others: [TypeShape.Field], _ othersAreWhole: Bool,
        at place: Place
    ) -> String? {
        let names = Dictionary(fields.map { ($0.name, $0.type) }) { first, _ in first }
        let otherNames = Dictionary(others.map { ($0.name, $0.type) }) { first, _ in first }
        let onlyHere = fields.first { otherNames[$0.name] == nil }
        let onlyThere = others.first { names[$0.name] == nil }
        // A field that is dropped while another is added may have been renamed, and would lose its value.
        let mayDropFields = rules.isOneWay && onlyHere == nil
        for name in (fields + others.filter { names[$0.name] == nil }).map(\.name) {
            let place = place.inside(".\(name)")
            switch (names[name], otherNames[name]) {
            case (let one?, let two?):
                if let difference = difference(one, two, at: place) { return difference }
            case (let one?, nil) where othersAreWhole && !types.isOptional(one):
                return "\(place.words) is \(one) on \(here), and missing on \(there); make it optional"
            case (nil, let two?) where isWhole && !mayDropFields && !self.others.isOptional(two):
                return "\(place.words) is missing on \(here), and \(two) on \(there); make it optional"
            default: break
            }
        }
        guard rules.refusesRenamedFields, isWhole, othersAreWhole, let onlyHere, let onlyThere else { return nil }
        return """
            \(place.words) has the field "\(onlyHere.name)" only on \(here), and "\(onlyThere.name)" only on \(there); keep the \
            former name of a renamed field in `CodingKeys`, or remove a field in one release and add the other field in the next
            """
    }

    private mutating func difference(
        _ cases: [TypeShape.Case], _ others: [TypeShape.Case], at place: Place
    ) -> String? {
        let fields = Dictionary(cases.map { ($0.name, $0.fields) }) { first, _ in first }
        let otherFields = Dictionary(others.map { ($0.name, $0.fields) }) { first, _ in first }
        if let missing = missingCase(Set(fields.keys), Set(otherFields.keys), at: place) { return missing }
        for element in cases {
            let place = place.inside(".\(element.name)")
            guard let same = otherFields[element.name] else { continue }
            if let difference = difference(element.fields, true, same, true, at: place) { return difference }
        }
        return nil
    }

    /// Describes a case that only one of the members has, and that the rules do not allow; nil if there is none.
    private func missingCase(_ names: Set<String>, _ others: Set<String>, at place: Place) -> String? {
        let fix = "keep all cases, and add new cases in a higher level"
        if !rules.allowsMoreCasesHere, let name = names.subtracting(others).min() {
            return "\(place.words) may be \"\(name)\" on \(here), and not on \(there); \(fix)"
        }
        if !rules.allowsMoreCasesThere, let name = others.subtracting(names).min() {
            return "\(place.words) may be \"\(name)\" on \(there), and not on \(here); \(fix)"
        }
        return nil
    }

    /// Describes a case with two raw values. A new case in the middle of an `Int` enum renumbers the later cases.
    private func movedCase(_ values: [String: String], _ others: [String: String], at place: Place) -> String? {
        for (name, value) in values.sorted(by: { $0.key < $1.key }) {
            guard let other = others[name], other != value else { continue }
            return
                "\(place.words) writes \"\(name)\" as \(value) on \(here), and as \(other) on \(there); keep its raw value"
        }
        return nil
    }

    /// Returns the raw values of an enum by the names of their cases.
    private static func values(_ values: [String], named names: [String]?) -> [String: String] {
        Dictionary(zip(names ?? [], values)) { first, _ in first }
    }
}

extension [String: TypeShape] {
    /// Returns the type that determines the encoding: the type itself, or the content of its transparent wrappers.
    func withoutWrappers(_ type: String) -> String {
        var type = type
        // A schema that a peer sends may contain cycles.
        for _ in 0..<WireLimit.depth {
            guard case .single(let inner)? = self[type] else { break }
            type = inner
        }
        return type
    }

    fileprivate func isOptional(_ type: String) -> Bool {
        if case .optional? = self[withoutWrappers(type)] { true } else { false }
    }
}

extension TypeShape {
    /// The kind of shape, in words.
    fileprivate var kind: String {
        switch self {
        case .single: "a single value"
        case .optional: "an optional"
        case .array: "an array"
        case .set: "a set"
        case .dictionary: "a dictionary"
        case .fields: "a value with fields"
        case .cases: "an enum"
        case .rawValues: "an enum with raw values"
        }
    }
}
