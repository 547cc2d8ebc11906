import Foundation
import Testing

@_spi(Services) @testable import LockstepShards

@Suite("UUID, Date and Decimal as keys")
struct FoundationKeyTests {
    @Test("A UUID has the position of its text in lowercase")
    func uuids() throws {
        let id = UUID()
        let text = id.uuidString.lowercased()
        #expect(id.keyBytes == text.keyBytes)
        #expect(try id.keyPosition == text.keyPosition)
        let erased: any ShardKey = id
        let keys = [NamedKeys().adding(id), NamedKeys().adding([id]), NamedKeys().adding(erased)]
        #expect(keys.allSatisfy { $0.sorted == [id.keyPosition.rawValue] })
    }

    @Test("Equal decimals are one key, and so are equal dates")
    func equalKeys() throws {
        let zeros: [Decimal] = [0, try #require(Decimal(string: "0.00"))]
        #expect(ReplicatedSet(zeros).count == 1)
        #expect(try zeros[0].keyPosition == zeros[1].keyPosition)
        var visits = KeyedMap<Date, Int>()
        for seconds in [0.0, -0.0] { visits[Date(timeIntervalSinceReferenceDate: seconds), default: 0] += 1 }
        #expect(Array(visits.values) == [2])
    }
}
