import Foundation
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEncoding
@testable import LockstepFixtures

/// Types that are described by running their decoders.
private enum Plain {
    struct Order: Codable {
        var lines: [Line]
        var note: String?
        var count: Int?
        var id: UUID
        var kind: Kind
        var data: Data
        var date: Date
        var shape: WireSamples.Shape
        var last: Bool
    }

    struct Line: Codable {
        var price: Int
        private enum CodingKeys: String, CodingKey { case price = "p" }
    }

    enum Kind: String, Codable { case small, large = "L" }

    indirect enum Payload: Codable {
        case more(Payload, of: Int)
        case none
        private enum CodingKeys: String, CodingKey { case more, none = "n" }
    }

    /// An enum that accepts the cases of later releases.
    enum Tolerant: Int, Codable {
        case one = 1
        case other

        init(from decoder: any Decoder) throws {
            self = Tolerant(rawValue: try decoder.singleValueContainer().decode(Int.self)) ?? .other
        }
    }

    /// Reads no value that is made up.
    struct Picky: Codable {
        init(from decoder: any Decoder) throws {
            var container = try decoder.unkeyedContainer()
            guard try container.decode(String.self) == "one" else { throw CancellationError() }
        }

        func encode(to encoder: any Encoder) throws {
            var container = encoder.unkeyedContainer()
            try container.encode("one")
        }
    }

    /// `@unchecked Sendable`: the tests describe the type, and make no value of it.
    struct Partial: Codable, @unchecked Sendable {
        var first: Int
        var payload: Payload
        var picky: Picky
        var last: Int
    }

    struct Holder<Value: Codable>: Codable {
        var value: Value
        var last: Int
    }

    enum Price: Codable { case free, fixed(Decimal, since: URL) }

    @Replicated distributed actor Archive { distributed func add(_ partial: Partial) {} }

    final class Node: Codable {
        var next: Node?
        var all: [String: Node]

        init(all: [String: Node]) { self.all = all }
    }

    struct Line2 { struct Line: Codable { var price: String } }
}

@Suite("Type descriptions")
struct TypeDescriberTests {
    private let describer = TypeDescriber()

    private func shape(_ type: Any.Type) -> TypeShape? {
        let name = describer.describe(type)
        return describer.shapes[name]
    }

    private func fields(_ types: KeyValuePairs<String, String>, isWhole: Bool = true) -> TypeShape {
        .fields(types.map { TypeShape.Field(name: $0.key, type: $0.value) }, isWhole: isWhole)
    }

    @Test("A type has one name however it is spelled")
    func byOneNameHoweverItIsSpelled() {
        typealias Many = Array<Optional<Int>>
        #expect(describer.describe(Many.self) == "[Int?]")
        #expect(describer.describe([Swift.Int?].self) == "[Int?]")
        #expect(describer.describe(Dictionary<String, Set<UInt8>>.self) == "[String: Set<UInt8>]")
        #expect(describer.describe(Void.self) == "Void")
    }

    @Test("A `Codable` type is described by the fields that it decodes")
    func codableTypeIsDescribedByItsFields() {
        #expect(
            shape(Plain.Order.self)
                == fields([
                    "lines": "[Line]", "note": "String?", "count": "Int?", "id": "UUID", "kind": "Kind", "data": "Data",
                    "date": "Date", "shape": "Shape", "last": "Bool",
                ]))
        #expect(describer.shapes["Line"] == fields(["p": "Int"]))
        #expect(describer.shapes["Kind"] == .rawValues(of: "String", ["small", "L"]))
        #expect(describer.shapes["Date"] == .single("Double"))
        #expect(describer.shapes["UUID"] == .single("String"))
    }

    @Test("A `@Wire` type is described by its generated code")
    func wireTypeIsDescribedByGeneratedCode() {
        #expect(
            shape(WireSamples.Renamed.self) == fields(["z": "Int", "second": "Int?"]), "without what has no key")
        #expect(shape(WireSamples.Level.self) == .rawValues(of: "UInt8", ["1", "200"]))
        guard case .cases(let cases)? = shape(WireSamples.Shape.self) else {
            Issue.record("no cases")
            return
        }
        #expect(cases.map(\.name).prefix(3) == ["none", "circle", "line"])
        #expect(cases[4].fields.map(\.name) == ["_0", "of"] && cases[4].fields.map(\.type) == ["String", "Shape"])
    }

    @Test("An enum is described case by case")
    func caseByCase() {
        let payload = [TypeShape.Field(name: "_0", type: "Payload"), TypeShape.Field(name: "of", type: "Int")]
        #expect(
            shape(Plain.Payload.self)
                == .cases([TypeShape.Case(name: "more", fields: payload), TypeShape.Case(name: "n", fields: [])]))
        #expect(shape(Plain.Tolerant.self) == .single("Int"), "it reads every number")
        #expect(EnumCases.values(of: Plain.Kind.self) == [.small, .large])
        #expect(EnumCases.values(of: Plain.Payload.self) == nil && EnumCases.count(of: Plain.Payload.self) == 2)
        #expect(EnumCases.count(of: Int.self) == nil)
    }

    @Test("A recursive type can be described")
    func alsoIfItHoldsItself() {
        #expect(shape(Plain.Node.self) == fields(["next": "Node?", "all": "[String: Node]"]))
        #expect(describer.shapes["[String: Node]"] == .dictionary(key: "String", value: "Node"))
    }

    @Test("A description is partial when no sample value can be built")
    func asFarAsAValueCanBeMade() {
        #expect(
            shape(Plain.Partial.self)
                == fields(["first": "Int", "payload": "Payload", "picky": "Picky"], isWhole: false))
        #expect(shape(EncodingTests.Loose.self) == nil)
        #expect(shape(EncodingTests.Endless.self) == .single("Endless?"))
    }

    @Test("The fields after a value of Foundation or of the standard library are described")
    func beyondLibraryValues() {
        func describe<Value: Codable>(_ type: Value.Type) {
            #expect(shape(Plain.Holder<Value>.self) == fields(["value": describer.describe(type), "last": "Int"]))
        }
        let types: [any Codable.Type] = [
            Decimal.self, URL.self, UUID.self, Date.self, Data.self, TimeZone.self, Locale.self, DateInterval.self,
            DateComponents.self, URLComponents.self, IndexPath.self, CGRect.self, Measurement<UnitLength>.self,
            Duration.self,
            ClosedRange<Date>.self, Range<Decimal>.self, Plain.Price.self,
        ]
        for type in types { describe(type) }
        // The calendar in `DateComponents` is optional, so it hides no further field.
        #expect(describer.partialTypes == [#"Calendar, after the field "identifier""#])
    }

    @Test("Hosting logs the field at which a description ends", .timeLimit(.minutes(1)))
    func partialDescriptionIsLogged() async throws {
        let log = LogLines()
        try await withTestCluster(of: 1, logger: log.logger) { cluster in
            _ = try await cluster.host("archive") { Plain.Archive(actorSystem: $0) }
            try await log.wait(for: "described only in part", "Partial, after the field", "picky")
        }
    }

    @Test("Two types with the same name get distinct descriptions")
    func apartFromOthersOfItsName() {
        #expect(describer.describe(Plain.Line.self) == "Line")
        #expect(describer.describe(Plain.Line2.Line.self) == "Line (2)")
        #expect(describer.describe(Plain.Line.self) == "Line")
    }
}
