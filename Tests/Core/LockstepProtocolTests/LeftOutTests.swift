import LockstepCoreTesting
import Testing

@testable import LockstepProtocol

/// A member is stopped, left out, and continued after the others have reused the memory of its view.
@Suite("Members removed while stopped")
struct LeftOutTests {
    private static let seeds = UInt64(1)...1000

    /// Its messages are a prefix of those that the others delivered, and then it throws.
    @Test("A removed member delivers only a prefix of the other members' messages")
    func deliversNothingThatTheOthersHaveNot() throws {
        for seed in Self.seeds {
            var random = SeededRandom(seed: seed)
            let group = TestMulticast(rings: [1024, 1024, 1024], batches: [nil, nil, random.oneIn(2) ? 3 : nil])
            let stopped = group[2]
            for round in 0..<random.pick(1...6) {
                for member in group.members where random.oneIn(2) { _ = member.post(UInt8(10 * round)) }
                try group.settle()
            }
            for member in group.members.prefix(2) { _ = member.post(200) }
            // The stopped member has seen that the last messages are stable, and has not taken them.
            for _ in 0..<3 {
                for member in group.members {
                    member.send()
                    member.publish()
                }
            }
            for member in group.members.prefix(2) { try member.deliver() }

            let next = group.next(view: 3, memberCount: 2)
            for _ in 0..<random.pick(0...20) { _ = next[random.pick(0...1)].post(250) }
            if random.oneIn(2) { try next.settle() }

            #expect(throws: ProtocolError.leftOut, "seed \(seed)") { try stopped.deliver() }
            #expect(group[0].delivered.starts(with: stopped.delivered), "seed \(seed)")
        }
    }

    @Test("A message in delivery stays intact when the next view reuses the ring")
    func messageInDeliveryStaysIntact() throws {
        let group = TestMulticast(rings: [1024, 1024])
        _ = group[0].post(7, size: 200)
        for _ in 0..<3 {
            for member in group.members {
                member.send()
                member.publish()
            }
        }
        let message = try #require(try group[1].core.next())
        let next = group.next(view: 3, memberCount: 1)
        _ = next[0].post(9, size: 200)
        #expect(message.payload.allSatisfy { $0 == 7 })
    }

    /// The memory changes between the check of a message and its delivery.
    @Test("A message overwritten just before its delivery throws `leftOut`")
    func runsNothingThatChangedWhileItLooked() throws {
        let group = TestMulticast(rings: [1024, 1024])
        _ = group[0].post(7)
        for _ in 0..<3 {
            for member in group.members {
                member.send()
                member.publish()
            }
        }
        #expect(throws: ProtocolError.leftOut) {
            _ = try group[1].core.next { _ in
                _ = group.next(view: 3, memberCount: 1)[0].post(9)
                return true
            }
        }
    }
}
