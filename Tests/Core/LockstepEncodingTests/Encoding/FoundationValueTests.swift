import Foundation
import Testing

@testable import LockstepEncoding

/// A value as its own `encode(to:)` writes it.
private struct ThroughCodable<Value: Encodable>: Encodable {
    let value: Value

    func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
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

    @Test("The values have the same bytes as through `Codable`")
    func haveBytesOfCodable() throws {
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
