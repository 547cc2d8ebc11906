import LockstepTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepCoordination

@Suite("Locks", .timeLimit(.minutes(2)))
struct LockTests {
    @Test("Tasks on three members hold a lock one at a time")
    func haveOneHolderAtATimeWithTokensThatGrow() async throws {
        try await withCoordinations(of: 3) { coordinations, _ in
            try await expectTurns(of: (0..<12).map { coordinations[$0 % 3] }, each: 10)
        }
    }

    @Test("Waiters get a lock in the order of their requests")
    func areGivenInTheOrderOfArrival() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let first = try await coordinations[0].lock("x").acquire()
            let order = Shared<[Int]>([])
            try await withThrowingTaskGroup(of: Void.self) { group in
                for number in 0..<6 {
                    let coordination = coordinations[number % 2]
                    group.addTask {
                        try await coordination.lock("x").withLock { _ in order.withLock { $0.append(number) } }
                    }
                    try await waiters(at: "lock/x", coordinations[0], are: number + 1)
                }
                await first.release()
                try await group.waitForAll()
            }
            #expect(order.withLock { $0 } == Array(0..<6))
        }
    }

    @Test("Monitoring names the holder of a lock and its waiters")
    func areReported() async throws {
        try await withCoordinations(of: 2) { coordinations, nodes in
            let hold = try await coordinations[0].lock("x").acquire()
            async let second: Void = coordinations[1].lock("x").withLock { _ in }
            let expected = NodeStatus.Lock(name: "lock/x", capacity: 1, holders: ["a"], waiters: ["b"], waiting: 1)
            while await nodes[0].report().locks != [expected] {
                try await Task.sleep(for: .milliseconds(50))
            }
            await hold.release()
            try await second
        }
    }

    @Test("A member that has just joined can take a lock")
    func areGivenToNewcomersThatAskAtOnce() async throws {
        try await withCoordinations(of: 2) { coordinations, nodes in
            for number in 0..<10 {
                var configuration = nodes[0].configuration
                configuration.name = "late\(number)"
                let node = try await Node.join(configuration)
                let tokens = try await (coordinations[0].lock("x").withLock { $0 }, node.lock("x").withLock { $0 })
                #expect(tokens.1 > tokens.0)
                await node.leave()
            }
        }
    }

    @Test("Fencing tokens keep growing in a new cluster")
    func haveGreaterTokensInTheNextCluster() async throws {
        let tokens = Shared<[FencingToken]>([])
        for _ in 0..<2 {
            try await withCoordinations(of: 1) { coordinations, _ in
                for _ in 0..<10 {
                    try await coordinations[0].lock("x").withLock { token in tokens.withLock { $0.append(token) } }
                }
            }
        }
        #expect(tokens.withLock { zip($0, $0.dropFirst()).allSatisfy { $0 < $1 } })
    }

    @Test("A lock accepts an extremely long timeout")
    func mayBeWaitedForForEver() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            try await coordinations[0].lock("x").withLock(timeout: .seconds(Int64.max)) { _ in }
        }
    }

    @Test("Locks with different names are independent")
    func doNotDisturbEachOther() async throws {
        try await withCoordinations(of: 1) { coordinations, nodes in
            try await nodes[0].lock("x").withLock { _ in
                try await coordinations[0].lock("y").withLock { _ in }
            }
        }
    }

    @Test("Taking a lock again in the same task throws `reentrant`")
    func refuseTheirHolder() async throws {
        try await withCoordinations(of: 1) { coordinations, _ in
            let lock = coordinations[0].lock("x")
            let inside = await code {
                try await lock.withLock { _ in try await lock.withLock { _ in } }
            }
            #expect(inside == .reentrant)
            // A task of its own may wait for it.
            let later = try await lock.withLock { _ in Task.detached { try await lock.withLock { _ in 5 } } }
            #expect(try await later.value == 5)
        }
    }

    @Test("A waiter that times out leaves the lock's queue")
    func giveUpAtTheDeadline() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let hold = try await coordinations[0].lock("x").acquire()
            let failure = await code {
                try await coordinations[1].lock("x").withLock(timeout: .milliseconds(20)) { _ in }
            }
            #expect(failure == .timedOut)
            try await waiters(at: "lock/x", coordinations[0], are: 0)
            await hold.release()
            try await coordinations[0].lock("x").withLock { _ in }
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("A cancelled waiter leaves the lock's queue")
    func cancelledWaiterLeavesTheQueue() async throws {
        try await withCoordinations(of: 2) { coordinations, _ in
            let hold = try await coordinations[0].lock("x").acquire()
            let waiting = Task { try await coordinations[1].lock("x").acquire() }
            try await waiters(at: "lock/x", coordinations[0], are: 1)
            waiting.cancel()
            await #expect(throws: CancellationError.self) { try await waiting.value }
            try await waiters(at: "lock/x", coordinations[0], are: 0)
            await hold.release()
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("A lock is released when its closure throws or is cancelled")
    func areFreeAfterTheClosure() async throws {
        struct Failure: Error {}
        try await withCoordinations(of: 1) { coordinations, _ in
            let lock = coordinations[0].lock("x")
            await #expect(throws: Failure.self) { try await lock.withLock { _ in throw Failure() } }
            let inside = Task {
                try await lock.withLock { _ in try await Task.sleep(for: .seconds(3600)) }
            }
            try await holders(of: "lock/x", coordinations[0], are: 1)
            inside.cancel()
            await #expect(throws: CancellationError.self) { try await inside.value }
            #expect(try await lock.withLock { $0 } > FencingToken(value: 0))
            try await nothingIsLeft(coordinations)
        }
    }

    @Test("A member's locks are released by the first view without it", arguments: [true, false])
    func ofAMemberAreFreeWithTheViewWithoutIt(isAbrupt: Bool) async throws {
        try await withCoordinations(of: 3) { coordinations, nodes in
            let lost = try await coordinations[2].lock("x").acquire()
            let other = try await coordinations[1].lock("y").acquire()
            let waiting = Task { try await coordinations[2].lock("y").acquire() }
            try await waiters(at: "lock/y", coordinations[0], are: 1)
            let next = Task { try await coordinations[0].lock("x").acquire() }
            try await waiters(at: "lock/x", coordinations[0], are: 1)
            await nodes[2].membership.leave(isAbrupt: isAbrupt)
            #expect(try await next.value.token > lost.token)
            try await waiters(at: "lock/y", coordinations[0], are: 0)
            await other.release()
            await nodes[2].leave()
            await #expect(throws: LockstepError.self) { try await waiting.value }
            await #expect(throws: LockstepError.self) { try await coordinations[2].lock("x").acquire() }
        }
    }

    @Test("A leaving member's closure ends before the next holder gets the lock")
    func ofANodeThatLeavesAreGivenBackBeforeOthersHaveThem() async throws {
        try await withCoordinations(of: 2) { coordinations, nodes in
            let end = End()
            let lock = coordinations[1].lock("x")
            let other = coordinations[0].lock("x")
            let holder = Task {
                try await lock.withLock { _ in
                    defer { end.hasCome.withLock { $0 = true } }
                    try await Task.sleep(for: .seconds(60))
                }
            }
            try await holders(of: "lock/x", coordinations[0], are: 1)
            let next = Task { try await other.withLock { _ in end.hasCome.withLock(\.self) } }
            try await waiters(at: "lock/x", coordinations[0], are: 1)
            await nodes[1].leave()
            #expect(try await next.value)
            await #expect(throws: (any Error).self) { try await holder.value }
        }
    }
}

/// Tells whether a task has ended.
private final class End: Sendable {
    let hasCome = Mutex(false)
}
