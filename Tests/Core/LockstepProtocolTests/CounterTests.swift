import Testing

@testable import LockstepProtocol

@Suite("Tagged counters")
struct CounterTests {
    @Test("A counter is read as it was written", arguments: [0, 1, 1 << 32, Counter.countMax])
    func roundTrip(count: UInt64) {
        let tag = ViewTag(view: 9)
        #expect(Counter.unpack(Counter.pack(count, tag), tag) == count)
    }

    @Test("A counter of another view is ignored", arguments: [0, 8, 10, 9 + 65_534] as [UInt64])
    func otherView(view: UInt64) {
        #expect(Counter.unpack(Counter.pack(7, ViewTag(view: view)), ViewTag(view: 9)) == nil)
    }

    @Test(
        "Zeroed memory is not a counter in any view", arguments: [0, 1, 65_534, 65_535, 65_536] as [UInt64])
    func zeroes(view: UInt64) {
        #expect(Counter.unpack(0, ViewTag(view: view)) == nil)
    }

    @Test("A view tag has 16 bits and repeats every 65,535 views")
    func tags() {
        #expect(ViewTag(view: 5) == ViewTag(view: 5 + 65_535))
        #expect(Set((0..<65_535).map { ViewTag(view: $0).bits }).count == 65_535)
        #expect((0..<65_535).allSatisfy { (1...65_535).contains(ViewTag(view: $0).bits) })
    }
}
