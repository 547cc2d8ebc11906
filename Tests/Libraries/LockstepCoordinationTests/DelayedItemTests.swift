@_spi(Services) import Lockstep
import LockstepCollections
import Testing

@testable import LockstepCoordination

@Suite("Delayed items of queues", .timeLimit(.minutes(2)))
struct DelayedItemTests {
    @Test("All delayed items share one timer, which ends with the last item")
    func shareOneTimer() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let group = coordinations[0].coordinator.group
            let jobs = coordinations[0].queue("jobs", of: Int.self)
            var later: [UInt64] = []
            for number in 0..<50 { later.append(try await jobs.add(number, after: .seconds(86_400 - number))) }
            #expect(try await group.status().timers == 1)
            try await jobs.add(-1, after: .milliseconds(1))
            #expect(try await jobs.withNext { $0 } == -1)
            #expect(try await jobs.items(.paused).map(\.id) == later)
            for id in later { #expect(try await jobs.remove(id)) }
            #expect(try await group.status().timers == 0)
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("More due items than one update requeues all reach their queues")
    func manyAreDueAtOnce() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let group = coordinations[0].coordinator.group
            let queues = ["a", "b"].map { coordinations[0].queue($0, of: Int.self) }
            _ = try await queues[0].count
            try await group.setRunsEffects(false)
            for number in 0..<150 { try await queues[number % 2].add(number, after: .nanoseconds(1)) }
            try await group.setRunsEffects(true)
            try await group.wait { $0.itemCount(of: "a") + $0.itemCount(of: "b") == 150 }
            #expect(try await queues[1].items().map(\.content) == Array(stride(from: 1, to: 150, by: 2)))
        }
    }

    @Test("An item that becomes due in the middle of a backlog takes its place without moving the backlog")
    func dueItemMovesNoBacklog() throws {
        var queue = ItemQueue()
        for number in UInt64(0)..<4000 where number != 2000 { queue.offer(ItemQueue.Item(number: number, bytes: [])) }
        queue.pause(ItemQueue.Item(number: 2000, bytes: []))
        let before = queue.items.revision
        queue.resume(2000)
        let unchanged = try #require(queue.items.byNumber.unchangedRuns(since: before))
        #expect(unchanged.flatMap(\.offsets).count > 3500)
        #expect(queue.items.map(\.number) == Array(0..<4000))
    }

    @Test("Items are read from an array in any order, and written as a sorted array")
    func itemsAreEncodedAsArrays() throws {
        let items = (UInt64(1)...3).map { ItemQueue.Item(number: $0, bytes: [7]) }
        let read: SortedItems = try WireReader.value(in: WireWriter.bytes(of: [items[2], items[0], items[1]]))
        #expect(try WireWriter.bytes(of: read) == WireWriter.bytes(of: items))
    }

    @Test("A restored queue finds the callers of its items in every state")
    func callersAfterARestore() throws {
        let parties = (0..<4).map { Party(ticket: Ticket(client: 0, number: $0), owner: .member(0)) }
        var queue = ItemQueue()
        for index in 0..<2 { queue.offer(ItemQueue.Item(number: UInt64(index), bytes: [], caller: parties[index])) }
        queue.pause(ItemQueue.Item(number: 2, bytes: [], caller: parties[2]))
        queue.wait(parties[3])
        _ = queue.handOut()
        var restored: ItemQueue = try WireReader.value(in: WireWriter.bytes(of: queue))
        #expect(restored == queue)
        #expect(parties.prefix(3).allSatisfy { restored.state(of: $0.ticket, at: 0) == .waiting })
        restored.forgetCallers { _ in true }
        restored = try WireReader.value(in: WireWriter.bytes(of: restored))
        #expect(parties.prefix(3).allSatisfy { restored.state(of: $0.ticket, at: 0) == nil })
    }
}
