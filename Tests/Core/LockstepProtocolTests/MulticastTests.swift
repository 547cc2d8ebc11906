import LockstepCoreTesting
import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("A group of several members")
struct MulticastTests {
    @Test("All members deliver in one order, round by round", arguments: [0, 1, 32] as [UInt64])
    func oneOrder(nullWindow: UInt64) throws {
        let group = TestMulticast(rings: [1024, 1024, 1024], nullWindow: nullWindow)
        for round in 0..<60 as Range<UInt8> {
            #expect(group[Int(round) % 3].post(round))
            if round % 5 == 0 { #expect(group[2].post(100 + round)) }
            if round % 7 == 6 { try group.settle() }
        }
        try group.settle()
        let order = group[0].delivered
        #expect(order.count == 72)
        #expect(group.members.allSatisfy { $0.delivered == order })
        #expect(order.allSatisfy { Int($0.position % 3) == $0.sender })
        #expect(zip(order, order.dropFirst()).allSatisfy { $0.position < $1.position })
    }

    @Test("A message is delivered only after every member has received it")
    func stability() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        #expect(group[0].post(1))
        for _ in 0..<3 {
            try group[0].turn()
            try group[1].turn()
        }
        #expect(group.members.allSatisfy { $0.delivered.isEmpty } && group[0].core.stable == 0)
        group[2].publish()
        try group[1].turn()
        #expect(group[1].firstBytes == [1] && group[1].core.stable == 1)
    }

    @Test("Members that do not send take no positions")
    func receivers() throws {
        let group = TestMulticast(rings: [0, 1024, 0, 2048])
        #expect(group.members.map { $0.core.isSender } == [false, true, false, true])
        #expect(group[1].post(1))
        #expect(group[3].post(2))
        #expect(group[3].post(3))
        try group.settle()
        for member in group.members {
            #expect(member.firstBytes == [1, 2, 3])
            #expect(member.delivered.map(\.sender) == [1, 3, 3])
            #expect(member.delivered.map(\.position) == [0, 1, 3])
        }
        #expect(group[0].takeProgress() == RingProgress())
    }

    @Test("A group publishes nothing once all messages are delivered")
    func quiet() throws {
        let group = TestMulticast(rings: [1024, 1024, 0])
        #expect(group[0].post(1))
        try group.settle()
        for member in group.members {
            #expect(!member.publish() && !member.owesRelease)
            #expect(Set(member.core.receivedByMember).count == 1)
        }
    }

    @Test("`hasNews` says whether a turn would find work")
    func findsSomething() throws {
        let group = TestMulticast(rings: [1024, 0])
        func news() -> [Bool] { group.members.map { $0.core.hasNews } }
        try group.settle()
        #expect(news() == [false, false])
        #expect(group[0].post(1))
        try group[0].turn()
        #expect(news() == [false, true])
        try group[1].turn()
        #expect(news() == [true, false])
        try group[0].turn()
        #expect(news() == [false, false])
    }

    @Test("Each member knows how far every member has received")
    func receivedByMember() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        for byte in 0..<3 as Range<UInt8> { #expect(group[0].post(byte)) }
        group[0].send()
        group[0].publish()
        group[2].publish()
        #expect(group.members.map { $0.core.receivedByMember } == [[3, 0, 3], [3, 0, 3], [3, 0, 3]])
    }

    // MARK: - In batches

    @Test("Batch delivery gives the same order as single delivery", arguments: 1...100 as ClosedRange<UInt64>)
    func batches(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let rings = [1024, 1024, random.oneIn(2) ? 0 : 2048, 0]
        let group = TestMulticast(
            rings: rings, nullWindow: UInt64(random.pick([0, 1, 32])), batches: [nil, 1, random.pick(2...5), 256]
        )
        var open: [Int: Claim] = [:]
        for step in 0..<300 {
            let place = random.pick(0...3)
            let member = group[place]
            switch random.pick(0...5) {
            case 0...2 where rings[place] > 0:
                _ = member.post(UInt8(step % 200), size: random.pick([0, 1, 30, 240]))
            case 3 where rings[place] > 0:
                if let claim = open.removeValue(forKey: place) {
                    if random.oneIn(3) { member.claims.abandon(claim) } else { member.commit(claim, 250) }
                } else {
                    open[place] = member.claim(random.pick(0...40))
                }
            default:
                try member.turn()
            }
        }
        for (place, claim) in open { group[place].claims.abandon(claim) }
        try group.settle()
        let order = group[0].delivered
        #expect(order.count > 20)
        let areEqual = group.members.map { $0.delivered == order }
        #expect(areEqual == [true, true, true, true])
    }

    @Test("Immediate delivery in batches keeps each sender's order", arguments: [1, 2, 256])
    func batchesInSendersOrder(batchMax: Int) throws {
        let group = TestMulticast(rings: [1024, 1024, 0], delivery: .senders, batches: [batchMax])
        for round in 0..<40 as Range<UInt8> {
            #expect(group[0].post(round))
            if round % 3 == 0 { #expect(group[1].post(100 + round)) }
            if round % 4 == 0 { try group.settle() }
        }
        try group.settle()
        for member in group.members {
            #expect(member.firstBytes.filter { $0 < 100 } == Array(0..<40))
            #expect(member.firstBytes.filter { $0 >= 100 } == (0..<14).map { 100 + 3 * $0 })
        }
    }

    @Test("Messages before a corrupt record are delivered before the error", arguments: [1, 2, 10])
    func damage(batchMax: Int) throws {
        let group = TestMulticast(rings: [1024], batches: [batchMax])
        #expect(group[0].post(1))
        #expect(group[0].post(2))
        #expect(group[0].post(3))
        group[0].send()
        group[0].publish()
        // The second word of the third header.
        group[0].memory.region.store(0, at: group[0].ring.lowerBound + 2 * 32 + 8)
        #expect(throws: ProtocolError.self) { try group[0].deliver() }
        #expect(group[0].firstBytes == [1, 2])
        #expect(throws: ProtocolError.self) { try group[0].deliver() }
    }

    @Test("A corrupt record that a sender meets while it waits is reported at delivery")
    func damageWhileWaiting() throws {
        let group = TestMulticast(rings: [1024])
        #expect(group[0].post(1))
        group[0].send()
        group[0].publish()
        // The second word of the header.
        group[0].memory.region.store(0, at: group[0].ring.lowerBound + 8)
        group[0].core.awaitNews(looks: 1)
        #expect(throws: ProtocolError.self) { try group[0].deliver() }
    }

    @Test("Taking messages into an empty buffer loses none")
    func emptyBatch() throws {
        let group = TestMulticast(rings: [1024])
        #expect(group[0].post(1))
        group[0].send()
        group[0].publish()
        let none = UnsafeMutableBufferPointer<OrderedMulticast.Message>(start: nil, count: 0)
        let count = try group[0].core.take(into: none)
        #expect(count == 0)
        try group[0].deliver()
        #expect(group[0].firstBytes == [1])
    }

    // MARK: - In the order of each sender

    @Test("Delivery in sender order does not wait for stability")
    func sendersOrder() throws {
        let group = TestMulticast(rings: [1024, 1024, 0], delivery: .senders)
        #expect(group[0].post(1))
        #expect(group[0].post(2))
        group[0].send()
        group[0].publish()
        // The third member has not looked.
        try group[1].turn()
        #expect(group[1].firstBytes == [1, 2] && group[1].core.stable == 0)
        #expect(group[1].post(3))
        try group.settle()
        for member in group.members {
            #expect(member.delivered.filter { $0.sender == 0 }.map(\.bytes[0]) == [1, 2])
            #expect(member.delivered.filter { $0.sender == 1 }.map(\.bytes[0]) == [3])
            #expect(member.core.stable > (member.delivered.map(\.position).max() ?? 0))
        }
    }

    @Test(
        "Ring space is kept until every member has read it",
        arguments: [OrderedMulticast.DeliveryOrder.total, .senders]
    )
    func releasesByAll(delivery: OrderedMulticast.DeliveryOrder) throws {
        let group = TestMulticast(rings: [1024, 1024, 0], delivery: delivery)
        var count = 0
        while group[0].post(UInt8(count), size: 40) {
            count += 1
            try group[0].turn()
            try group[1].turn()
            try #require(count < 100, "the ring must become full")
        }
        #expect(group[0].takeProgress().freedBelow == 0)
        try group.settle()
        #expect(group[2].firstBytes == (0..<count).map { UInt8($0) })
        #expect(group[0].takeProgress().freedBelow > 0)
        #expect(group[0].post(200, size: 240))
    }

    @Test(
        "The longest message finds room after any number of short ones",
        arguments: [OrderedMulticast.DeliveryOrder.total, .senders]
    )
    func longestAfterShort(delivery: OrderedMulticast.DeliveryOrder) throws {
        // Short messages of 32 bytes are freed in eights here, and the counts move them through all parts of the ring.
        let ringSize = 16 << 10
        let group = TestMulticast(rings: [ringSize, 0], delivery: delivery)
        for count in 0..<100 {
            for size in Array(repeating: 8, count: count) + [Record.claimMax(ring: ringSize)] {
                try #require(group[0].post(1, size: size), "\(size) bytes in a run of \(count) short messages")
                try group.settle()
            }
        }
    }

    // MARK: - Wake-ups

    @Test("The last member to receive a message wakes the others once")
    func completesStability() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        #expect(group[0].post(1))
        group[0].send()
        group[0].publish()
        #expect(group[0].publication == .news)
        #expect(!group[0].completesStability())
        group[1].publish()
        #expect(group[1].publication == .progress)
        #expect(!group[1].completesStability())
        group[2].publish()
        #expect(group[2].publication == .progress)
        #expect(group[2].completesStability())
        #expect(!group[2].completesStability())
    }

    @Test("Two members that receive last at the same time both wake the others")
    func bothComplete() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        #expect(group[0].post(1))
        group[0].send()
        group[0].publish()
        group[1].publish()
        group[2].publish()
        #expect(group[1].completesStability() && group[2].completesStability())
    }

    @Test("A member wakes the others when its null fills a round or it releases much ring space")
    func news() throws {
        let group = TestMulticast(rings: [1024, 1024], nullWindow: 0)
        #expect(group[0].post(1, size: 240))
        group[0].send()
        group[0].publish()
        group[1].publish()
        #expect(group[1].publication == .news, "a null fills its round")
        try group[1].deliver()
        #expect(group[1].owesRelease)
        group[1].publish()
        #expect(group[1].publication == .news)
        #expect(!group[1].owesRelease)
    }

    @Test("A member that ceases to be patient says so at once, and the others push their rows again")
    func patience() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        group[2].core.setPatient(true)
        #expect(!group[2].publish(), "patience waits for the next push")
        #expect(group[0].post(1))
        try group.settle()
        #expect(group[1].patientPeers == [Peer(2)])

        group[2].core.setPatient(false)
        group[2].publish()
        #expect(group[2].publication == .news)
        #expect(group[1].core.hasNews == true)
        group[1].publish()
        #expect(group[1].publication == .news)
        #expect(group[1].patientPeers.isEmpty)
        #expect(!group[1].publish())
    }

    @Test("A member whose marks the senders wait for is never patient")
    func marksEndPatience() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        _ = group[2].core.noteMarked(0)
        group[2].core.setPatient(true)
        #expect(group[0].post(1))
        try group.settle()
        #expect(group[1].patientPeers.isEmpty)
    }

    @Test("A report of the disk counts as news only together with a received message")
    func stepsOfTheDisk() throws {
        let group = TestMulticast(rings: [1024, 0, 0])
        _ = group[1].core.notePersisted(1)
        group[1].publish()
        #expect(group[1].publication == .step)
        #expect(group[0].post(1))
        group[0].send()
        group[0].publish()
        _ = group[1].core.notePersisted(2)
        group[1].publish()
        #expect(group[1].publication == .news)
    }

    @Test("A group without senders stays idle")
    func groupWithoutSendersStaysIdle() throws {
        let group = TestMulticast(rings: [0, 0])
        try group.settle()
        #expect(group[0].core.stable == 0 && group[1].core.stable == 0)
    }
}
