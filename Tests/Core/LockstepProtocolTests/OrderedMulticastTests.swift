import LockstepCoreTesting
import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("A group of one member")
struct OrderedMulticastTests {
    @Test("A lone member delivers its own messages in order")
    func delivers() throws {
        let member = TestMulticast(rings: [1024])[0]
        for byte in 0..<3 as Range<UInt8> { #expect(member.post(byte, size: 1)) }
        try member.turn()
        #expect(member.delivered == (0..<3).map { Delivered(sender: 0, position: UInt64($0), bytes: [UInt8($0)]) })
        #expect(try member.core.next() == nil)
    }

    @Test("A member publishes nothing when nothing has changed")
    func rests() throws {
        let group = TestMulticast(rings: [1024])
        #expect(!group[0].publish())
        #expect(group[0].post(1, size: 0))
        group[0].send()
        #expect(group[0].publish())
        try group[0].deliver()
        #expect(!group[0].publish())
    }

    @Test("A group stops with an error before its counters overflow")
    func exhausted() throws {
        let member = TestMulticast(rings: [1024], positionMax: 2)[0]
        for _ in 0..<3 { #expect(member.post(0, size: 0)) }
        #expect(throws: ProtocolError.countersExhausted) { try member.turn() }
        #expect(member.delivered.count == 3)
    }
}
