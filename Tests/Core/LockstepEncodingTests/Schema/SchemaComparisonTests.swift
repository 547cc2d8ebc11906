import Testing

@testable import Lockstep

/// Two releases of the same types.
private enum First {
    typealias Number = Int

    @Wire struct Order: Codable, Sendable {
        var lines: [Line]
        var others: [String: Line?]
        var next: [Order]
    }

    @Wire struct Line: Codable, Sendable { var price: Number }

    @Wire struct Note: Codable, Sendable { var text: String }

    @Wire indirect enum Step: Codable, Sendable { case stop, go(Int), both(Step, Step) }

    @Wire enum Level: String, Codable, Sendable { case low, high }

    enum Kind: String, Codable, Sendable { case small, large }

    enum Move: Codable, Sendable { case up(Int), down }

    enum Rank: Int, Codable, Sendable { case low, high }

    struct Name: RawRepresentable, Codable, Sendable { var rawValue: String }
}

private enum Second {
    @Wire struct Order: Codable, Sendable {
        var next: Array<Order>
        var lines: [Line]
        var others: [String: Optional<Line>]
    }

    @Wire struct Line: Codable, Sendable { var price: String }

    struct Note: Codable, Sendable {
        var text: String
        var author: String?
    }

    enum Rank: Int, Codable, Sendable { case low, middle, high }

    struct Signed: Codable, Sendable {
        var text: String
        var signer: String?
    }

    struct Titled: Codable, Sendable { var title: String? }

    struct Longer: Codable, Sendable {
        var text: String
        var author: String
    }

    @Wire indirect enum Step: Codable, Sendable { case stop, go(Int), both(Step, Step), back }

    @Wire enum Level: String, Codable, Sendable { case low }

    enum Kind: String, Codable, Sendable { case small, large, huge }

    enum Move: Codable, Sendable { case up(Int), down, back }
}

@Suite("Schema comparison")
struct SchemaComparisonTests {
    private func schema(_ type: any Sendable.Type, level: Int = 1) -> ActorSchema {
        var builder = SchemaBuilder(Self.self, level: level)
        builder.add(1, "receive(_:of:)", taking: [Int.self, type], returning: Void.self)
        return builder.schema
    }

    private func difference(_ one: any Sendable.Type, _ other: any Sendable.Type) -> String? {
        schema(one).difference(from: schema(other), here: "a", there: "b")
    }

    @Test("Different spellings of one type are compatible")
    func areTheSameHoweverTheyAreSpelled() {
        #expect(difference([First.Number?].self, Array<Optional<Int>>.self) == nil)
        #expect(difference(First.Order.self, First.Order.self) == nil)
        #expect(difference(First.Name.self, String.self) == nil)
    }

    @Test("A type difference is reported with its path")
    func differByAPath() {
        #expect(
            difference([First.Order].self, [Second.Order].self)
                == "receive(_:of:) argument 2, [Order][].lines[].price, is Int on a, and String on b")
        #expect(difference(Int.self, String.self) == "receive(_:of:) argument 2 is Int on a, and String on b")
        #expect(difference(Int?.self, Int.self) == "receive(_:of:) argument 2 is Int? on a, and Int on b")
        #expect(
            difference([String: [Int8]].self, [String: [Int]].self)
                == "receive(_:of:) argument 2, [String: [Int8]].values[][], is Int8 on a, and Int on b")
        #expect(
            difference(First.Step.self, First.Note.self) == "receive(_:of:) argument 2 is Step on a, and Note on b")
    }

    @Test("An added field is compatible only if it is optional")
    func mayHaveMoreFieldsThatAreOptional() {
        #expect(difference(First.Note.self, Second.Note.self) == nil)
        #expect(difference(Second.Note.self, First.Note.self) == nil)
        #expect(
            difference(First.Note.self, Second.Longer.self)
                == "receive(_:of:) argument 2, Note.author, is missing on a, and String on b; make it optional")
        #expect(
            difference(Second.Longer.self, First.Note.self)
                == "receive(_:of:) argument 2, Longer.author, is String on a, and missing on b; make it optional")
    }

    @Test("An added enum case is incompatible within one level")
    func mayNotHaveMoreCases() {
        let fix = "keep all cases, and add new cases in a higher level"
        #expect(
            difference(First.Step.self, Second.Step.self)
                == "receive(_:of:) argument 2 may be \"back\" on b, and not on a; \(fix)")
        #expect(
            difference([First.Level].self, [Second.Level].self)
                == "receive(_:of:) argument 2, [Level][], may be \"high\" on a, and not on b; \(fix)")
        #expect(
            difference(First.Kind.self, Second.Kind.self)
                == "receive(_:of:) argument 2 may be \"huge\" on b, and not on a; \(fix)")
        #expect(
            difference(First.Move.self, Second.Move.self)
                == "receive(_:of:) argument 2 may be \"back\" on b, and not on a; \(fix)")
    }

    @Test("A higher level may add enum cases, but may neither remove nor renumber a case")
    func casesOfAHigherLevel() {
        func upgrade(_ old: any Sendable.Type, _ new: any Sendable.Type) -> String? {
            schema(new, level: 2).difference(from: schema(old), here: "a", there: "b")
        }
        #expect(upgrade(First.Step.self, Second.Step.self) == nil)
        #expect(upgrade(First.Move.self, Second.Move.self) == nil)
        #expect(upgrade(First.Level.self, Second.Level.self)?.contains("may be \"high\" on b") == true)
        #expect(
            upgrade(First.Rank.self, Second.Rank.self)?.contains("writes \"high\" as 2 on a, and as 1 on b") == true)
    }

    @Test("A release must read its disk, but the release of the disk need not read the new values")
    func disk() {
        func reads(_ new: any Sendable.Type, _ old: any Sendable.Type, ofLevel level: Int = 1) -> Bool {
            schema(new).difference(fromDisk: schema(old, level: level)) == nil
        }
        #expect(reads(Second.Kind.self, First.Kind.self) && !reads(First.Kind.self, Second.Kind.self))
        #expect(reads(First.Note.self, Second.Longer.self) && !reads(Second.Longer.self, First.Note.self))
        #expect(reads(Int?.self, Int.self) && !reads(Int.self, Int?.self))
        #expect(reads(First.Kind.self, Second.Kind.self, ofLevel: 2), "a member may roll back")
        #expect(!reads(Second.Titled.self, First.Note.self), "a renamed field would lose its value")
        #expect(!reads(Second.Rank.self, First.Rank.self))
    }

    @Test("A renamed optional field is refused by a disk and by a member, because it would lose its values")
    func renamedOptionalField() {
        let old = schema(Second.Note.self)
        let new = schema(Second.Signed.self)
        #expect(new.difference(fromDisk: old)?.contains("\"signer\" only on this release, and \"author\"") == true)
        #expect(new.difference(from: old, here: "a", there: "b")?.contains("CodingKeys") == true)
        #expect(old.difference(asClientOf: new, named: "a") == nil)

        let between = schema(First.Note.self)
        #expect(between.difference(fromDisk: old) == nil && new.difference(fromDisk: between) == nil)
        #expect(new.difference(fromDisk: old, isPredecessor: false) == nil, "a stored map still has the oldest rows")
    }

    @Test("A new enum case is found at any depth of an argument")
    func unknownCases() throws {
        typealias Plans = [Second.Kind: [Second.Step?]]
        let cases = try #require(
            UnknownCases(to: schema([First.Kind: [First.Step?]].self), from: schema(Plans.self, level: 2)))
        func unknown(in plans: Plans) throws -> String? {
            var call = CallArguments()
            try call.add(1)
            try call.add(plans)
            return call.withBytes { cases.first(in: $0, of: 1)?.words }
        }
        #expect(try unknown(in: [.small: [nil, .both(.go(1), .stop)], .large: []]) == nil)
        #expect(try unknown(in: [.small: [nil, .both(.go(1), .back)], .large: []]) == "the case \"back\" of Step")
        #expect(try unknown(in: [.huge: []]) == "the case \"huge\" of Kind")
    }

    @Test("Property types and error types are compared too")
    func ofPropertiesAndErrorsDifferToo() {
        var one = SchemaBuilder(Int.self)
        var other = SchemaBuilder(Int.self)
        one.add(1, "f()", taking: [], returning: Void.self, throwing: First.Note.self)
        other.add(1, "f()", taking: [], returning: Void.self, throwing: Second.Longer.self)
        let words = one.schema.difference(from: other.schema, here: "a", there: "b")
        #expect(words == "f() error, Note.author, is missing on a, and String on b; make it optional")

        let schemas = ["Int", "String"].map { ActorSchema(type: "A", methods: [], properties: ["x": $0, $0: $0]) }
        #expect(
            schemas[0].difference(from: schemas[1], here: "a", there: "b") == "property x is Int on a, and String on b")
    }

    /// A peer may send anything.
    @Test("A comparison of cyclic types terminates")
    func mayGoInCircles() {
        let types: [String: TypeShape] = ["A": .single("B"), "B": .single("A"), "C": .array("C")]
        let schema = ActorSchema(type: "A", methods: [], properties: ["a": "A", "c": "C"], types: types)
        #expect(schema.difference(from: schema, here: "a", there: "b") == nil)
    }
}
