import Testing

@testable import LockstepCoordination

private func party(_ number: UInt64, of owner: UInt64 = 0) -> Party {
    Party(ticket: Ticket(client: 0, number: number), owner: .member(owner))
}

@Suite("The state of gates, barriers and queues")
struct StateTests {
    private func gate(_ capacity: Int, _ weights: [Int]) -> Gate {
        var gate = Gate(capacity: capacity)
        for (number, weight) in weights.enumerated() {
            gate.add(Gate.Claim(party: party(UInt64(number), of: UInt64(number % 2)), weight: weight, label: nil))
        }
        return gate
    }

    private func numbers(_ claims: [Gate.Claim]) -> [UInt64] { claims.map(\.party.ticket.number) }

    @Test("Queues and double barriers tell a waiting request from a granted one")
    func requestsHaveStates() {
        var queue = ItemQueue()
        queue.offer(ItemQueue.Item(number: 5, bytes: [], caller: party(0)))
        for number in 1...2 as ClosedRange<UInt64> { queue.wait(party(number)) }
        _ = queue.handOut()
        let states = (0..<4).map { queue.state(of: party($0).ticket, at: 9) }
        #expect(states == [.waiting, .granted(token: 5), .waiting, nil])
        _ = queue.finish(party(1).ticket)
        #expect(queue.state(of: party(0).ticket, at: 9) == .granted(token: 9))

        var assembly = Assembly(parties: 2)
        _ = assembly.enter(party(0))
        #expect(assembly.state(of: party(0).ticket, at: 9) == .waiting)
        _ = assembly.enter(party(1))
        _ = assembly.leave(party(1).ticket, as: party(2))
        #expect([0, 2].map { assembly.state(of: party($0).ticket, at: 9) } == [.granted(token: 9), .waiting])
    }

    @Test("A gate admits waiters in order, as far as its capacity allows")
    func gatesLetInAsManyAsThereIsRoomForInOrder() {
        var gate = gate(3, [1, 3, 1, 2])
        var admitted = gate.admit(token: 1)
        #expect(numbers(admitted) == [0])
        // The third would fit, and waits behind the second.
        admitted = gate.admit(token: 2)
        #expect(numbers(admitted) == [])
        var isFound = gate.remove(party(0).ticket)
        admitted = gate.admit(token: 3)
        #expect(isFound && numbers(admitted) == [1])
        isFound = gate.remove(party(1).ticket)
        admitted = gate.admit(token: 4)
        #expect(isFound && numbers(admitted) == [2, 3])
        #expect(gate.holds.map(\.token) == [4, 4])
        isFound = gate.remove { _ in true }
        #expect(isFound && gate.isIdle)
        isFound = gate.remove(party(1).ticket)
        #expect(!isFound)
    }

    @Test("A gate removes all holds and waits of one owner")
    func gateRemovesHoldsAndWaitsOfAnOwner() {
        var gate = gate(2, [2, 1, 2, 1])
        _ = gate.admit(token: 1)
        var isFound = gate.remove(party(2).ticket)
        #expect(isFound)
        isFound = gate.remove { $0.owner == .member(0) }
        let admitted = gate.admit(token: 2)
        #expect(isFound && numbers(admitted) == [1, 3])
        isFound = gate.remove { $0.owner == .member(0) }
        #expect(!isFound)
    }

    @Test("A departure breaks a barrier or is forgotten, as configured")
    func departureBreaksBarrierOrIsForgotten() {
        for breaks in [true, false] {
            var gathering = Gathering(parties: 3, breaks: breaks)
            gathering.add(party(1))
            gathering.add(party(2))
            var left = gathering.remove { $0.ticket.number == 9 }
            #expect(left == [])
            left = gathering.remove { $0.ticket.number == 1 }
            #expect(left == (breaks ? [party(2)] : []))
            #expect(gathering.arrived == (breaks ? [] : [party(2)]))
        }
    }

    @Test("A double barrier opens when all parties have entered, and again when all are gone")
    func doubleBarriersEndWithTheLastInside() {
        var assembly = Assembly(parties: 2)
        var told = assembly.enter(party(1)) + assembly.remove { $0 == party(1) }
        #expect(told == [] && assembly.isEmpty)
        told = assembly.enter(party(1))
        #expect(told == [])
        told = assembly.enter(party(2))
        #expect(told == [party(1), party(2)])
        told = assembly.leave(party(1).ticket, as: party(11))
        #expect(told == [])
        told = assembly.remove { $0 == party(2) }
        #expect(told == [party(11)] && assembly.isEmpty)
    }

    @Test("A latch releases the waiters whose count is reached")
    func latchReleasesWaitersAtTheirCount() {
        var latch = Latch()
        #expect(latch.isUnused)
        latch.wait(for: 3, party(1))
        latch.wait(for: 1, party(2))
        latch.wait(for: 2, party(3))
        latch.count(by: 2)
        var passing = latch.open()
        #expect(passing == [party(2), party(3)] && latch.waiting.map(\.party) == [party(1)])
        latch.remove { $0 == party(1) }
        latch.count(by: .max)
        passing = latch.open()
        #expect(passing == [] && latch.counted == .max)
        latch.reset()
        #expect(latch.isUnused)
    }

    @Test("A failed consumer's item returns to the front of the queue")
    func queuesTakeBackInTheirOrder() {
        var queue = ItemQueue()
        for number in 1...3 { queue.offer(ItemQueue.Item(number: UInt64(number), bytes: [])) }
        queue.wait(party(1, of: 1))
        queue.wait(party(2, of: 2))
        let handed = queue.handOut()
        #expect(handed.map(\.item.number) == [1, 2])
        #expect(queue.finish(party(2).ticket) == nil)
        var isFound = queue.remove(isFailure: true) { $0.owner == .member(1) }.isFound
        #expect(isFound && queue.items.map(\.number) == [1, 3])
        isFound = queue.remove(isFailure: true) { $0.owner == .member(1) }.isFound
        #expect(!isFound)
    }

    @Test("An item is dead after its last failed attempt, and its caller is told")
    func itemIsDeadAfterItsLastAttempt() {
        var queue = ItemQueue()
        var item = ItemQueue.Item(number: 1, bytes: [])
        item.caller = party(9)
        item.retries.attemptsMax = 2
        queue.offer(item)
        func hand(to number: UInt64) {
            queue.wait(party(number))
            _ = queue.handOut()
        }
        hand(to: 1)
        _ = queue.remove(isFailure: false) { $0 == party(1) }
        hand(to: 2)
        _ = queue.remove(isFailure: true) { $0 == party(2) }
        #expect(queue.items.first?.attempts == 1, "a consumer that gives an item back has not tried it")
        hand(to: 3)
        let told = queue.remove(isFailure: true) { $0 == party(3) }.told
        #expect(told == [party(9)] && queue.outcome(of: party(9).ticket)?.failure != nil)
        #expect(queue.items.isEmpty && queue.dead.count == 1 && !queue.isIdle)
        queue.forgetCallers { $0 == party(9) }
        #expect(queue.isIdle)
    }

    @Test("Dead items are listed in the order in which they were added, so that paging misses none")
    func deadItemsAreListedByNumber() {
        var queue = ItemQueue()
        for number in 1...2 as ClosedRange<UInt64> {
            var item = ItemQueue.Item(number: number, bytes: [])
            item.retries.attemptsMax = 1
            queue.offer(item)
            queue.wait(party(number))
        }
        _ = queue.handOut()
        _ = queue.fail(party(2).ticket, because: "first")
        _ = queue.fail(party(1).ticket, because: "second")
        #expect(queue.items(.dead).map(\.number) == [1, 2])
    }

    @Test("The retry pause doubles up to its limit")
    func pausesGrow() {
        let policy = RetryPolicy(pauseMax: .seconds(5))
        #expect([1, 2, 3, 4, 99].map(policy.pause) == [1, 2, 4, 5, 5].map { .seconds($0) })
    }
}
