import Testing

@testable import LockstepStreams

/// Tries every order in which the requests of a producer can arrive, if the producer gives up connections and repeats its requests.
@Suite("A model of late requests")
struct LateRequestModelTests {
    private struct World {
        /// Three transactions, of which the second aborts.
        static let program: [TransactionalProducer.Request] = [true, false, true].flatMap {
            [.addGroup("g"), .end(isCommit: $0)]
        }

        let isFenced: Bool
        var producer = TransactionalProducer(at: 0, in: nil)
        var stamp = 0
        var connectionsLeft: UInt64 = 3
        /// The place of the client in its program.
        var step = 0
        var idle: [ConnectionTicket] = []
        /// The requests whose answers the client no longer awaits.
        var late: [(step: Int, connection: ConnectionTicket)] = []
        var isBroken = false

        /// Returns false if the request was refused.
        mutating func run(_ sent: Int, on connection: ConnectionTicket) -> Bool {
            var changed = producer
            stamp += 1
            // A refused request changes nothing.
            guard (try? changed.apply(Self.program[sent], on: isFenced ? connection : nil, at: stamp)) != nil else {
                return false
            }
            if sent < step, changed.open?.number != producer.open?.number { isBroken = true }
            producer = changed
            return true
        }

        var successors: [World] {
            var next: [World] = []
            func branch(_ change: (inout World) -> Void) {
                next.append(self)
                change(&next[next.count - 1])
            }
            for (index, request) in late.enumerated() {
                branch { _ = $0.run($0.late.remove(at: index).step, on: request.connection) }
            }
            guard step < Self.program.count else { return next }
            if connectionsLeft > 0, idle.count < 2, late.count < 2 {
                branch { world in
                    world.idle.append(ConnectionTicket(id: connectionsLeft, since: stamp))
                    world.connectionsLeft -= 1
                }
            }
            for (index, connection) in idle.enumerated() {
                branch { if $0.run(step, on: connection) { $0.step += 1 } else { $0.idle.remove(at: index) } }
                if late.count < 2 { branch { $0.late.append((step, $0.idle.remove(at: index))) } }
            }
            return next
        }
    }

    @Test(
        "A late request neither begins nor ends a transaction, and does both without the fence",
        arguments: [true, false])
    func allOrders(isFenced: Bool) {
        var worlds = [World(isFenced: isFenced)]
        var isBroken = false
        var finishedCount = 0
        while !isBroken, let world = worlds.popLast() {
            isBroken = world.isBroken
            if world.step == World.program.count { finishedCount += 1 }
            worlds += world.successors
        }
        #expect(isBroken == !isFenced)
        #expect(!isFenced || finishedCount > 1000)
    }
}
