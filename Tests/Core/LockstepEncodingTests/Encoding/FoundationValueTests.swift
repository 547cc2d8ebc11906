import Foundation
import Testing

@testable import LockstepBase

/// A value as its own `encode(to:)` writes it, which is the form in the directories of Lockstep 0.1.
private struct ThroughCodable<Value: Encodable>: Encodable {
    let value: Value

    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

private struct UniqueID: Codable, Hashable {
    let high: UInt64
    let low: UInt64
}

private struct DecimalFields: Encodable {
    var exponent = 0
    var length = 1
    var isNegative = false
    var isCompact = false
    var mantissa: [UInt16]
}

@Suite("UUID, Date and Decimal as values")
struct FoundationValueTests {
    private func expectBytesOfCodable<Value: Codable & Equatable>(_ values: [Value]) throws {
        for value in values {
            let bytes = try WireWriter.bytes(of: ThroughCodable(value: value))
            #expect(try WireWriter.bytes(of: value) == bytes, "\(value)")
            #expect(try WireReader.value(in: bytes) == value)
        }
    }

    private func read<Value: Decodable>(_ type: Value.Type, from written: some Encodable) throws -> Value {
        try WireReader.value(in: WireWriter.bytes(of: written))
    }

    @Test("The values have the bytes that existing directories hold")
    func keepTheirBytes() throws {
        try expectBytesOfCodable((0..<100).map { _ in UUID() })
        try expectBytesOfCodable([Date(), .distantPast, .distantFuture])
        let numbers = [0, .nan, 100, .greatestFiniteMagnitude] + (1...100).map { Decimal(-7000) / Decimal($0) }
        try expectBytesOfCodable(numbers)
        for number in numbers { #expect(try DecimalParts(encoding: number).decoded() == number) }
        #expect(DecimalParts.isLayoutKnown, "decimals take the slow path with this Foundation")
    }

    @Test("Equal values have equal bytes")
    func areCanonical() throws {
        let zeros: [Decimal] = [0, try #require(Decimal(string: "0.00")), 1.5 - 1.5]
        #expect(Set(try zeros.map { try WireWriter.bytes(of: $0) }).count == 1)
        let long = try read(Decimal.self, from: DecimalFields(exponent: -2, mantissa: [500, 9, 0, 0, 0, 0, 0, 0]))
        #expect(try WireWriter.bytes(of: long) == WireWriter.bytes(of: Decimal(5)))
        #expect(try WireWriter.bytes(of: Date(timeIntervalSinceReferenceDate: -0.0)) == WireWriter.bytes(of: 0.0))
        let id = UUID()
        #expect(try read(UUID.self, from: id.uuidString.lowercased()) == id)
    }

    @Test("Malformed values are refused")
    func refuseDamage() {
        for text in ["", String(repeating: "0", count: 36), "3f2504e0-4f89-41d3-9a0c-0305e82c330g"] {
            #expect(throws: WireError.self) { try read(UUID.self, from: text) }
        }
        for fields in [DecimalFields(mantissa: [1]), DecimalFields(length: 9, mantissa: Array(1...8))] {
            #expect(throws: WireError.self) { try read(Decimal.self, from: fields) }
        }
    }

    private func schema(of type: Any.Type, keyedMap: KeyedMapNames? = nil) -> ActorSchema {
        let describer = TypeDescriber()
        let properties = ["map": describer.describe(type)]
        var schema = ActorSchema(type: "Shop", methods: [], properties: properties, types: describer.shapes)
        schema.keyedMaps = keyedMap.map { [$0] }
        return schema
    }

    @Test("A stored `UniqueID` is read as the same UUID")
    func readsUniqueIDs() throws {
        let id = try read(UUID.self, from: UniqueID(high: 0x3F25_04E0_4F89_41D3, low: 0x9A0C_0305_E82C_3301))
        #expect(id.uuidString == "3F2504E0-4F89-41D3-9A0C-0305E82C3301")
        let disk = schema(of: [UniqueID: UniqueID?].self)
        #expect(schema(of: [UUID: UUID?].self).difference(fromDisk: disk) == nil)
        #expect(schema(of: [UUID: String?].self).difference(fromDisk: disk) != nil)
        #expect(schema(of: [UUID: UUID?].self).difference(from: disk, here: "a", there: "b") != nil)
    }

    @Test("A release is refused if its UUID keys would belong to other shards")
    func refusesMovedKeys() throws {
        struct FormerNames: Encodable {
            var current = "map"
            var former: [Int] = []
        }
        let former = try read(KeyedMapNames.self, from: FormerNames())
        let present = KeyedMapNames("map", former: [])
        let release = schema(of: [UUID: Int].self, keyedMap: present)
        #expect(release.difference(fromDisk: release) == nil)
        for type in [[UUID: Int].self, [UniqueID: Int].self, [String: Int].self] as [Any.Type] {
            #expect(release.difference(fromDisk: schema(of: type, keyedMap: former))?.contains("other slots") == true)
        }
        let values = schema(of: [String: UUID].self, keyedMap: present)
        #expect(values.difference(fromDisk: schema(of: [String: UniqueID].self, keyedMap: former)) == nil)
    }

    @Test("A date becomes a timestamp and the same date again, and far dates stop at the bounds")
    func timestamps() {
        #expect(Timestamp(Date(timeIntervalSince1970: -1.5)).nanoseconds == -1_500_000_000)
        for step in 0..<1000 {
            let date = Date(timeIntervalSinceReferenceDate: 8e8 + Double(step) / 7)
            #expect(Date(Timestamp(date)) == date)
        }
        let far =
            [Date.distantPast, .distantFuture] + [-.infinity, .infinity, .nan].map(Date.init(timeIntervalSince1970:))
        #expect(far.map { Timestamp($0).nanoseconds } == [.min, .max, .min, .max, .max])
    }
}
