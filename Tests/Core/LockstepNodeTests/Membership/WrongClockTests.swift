import CLockstep
import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

private let day: Int64 = 86_400_000_000_000

@Suite("The comparison of clocks")
struct ClockComparisonTests {
    private var comparison = ClockComparison(me: 0)

    /// Compares exact readings, this node's first, and returns the offset that the node follows.
    private mutating func follow(_ own: Int64, _ others: Int64?...) -> Int64 {
        comparison.compare(
            own: own...own, others: others.enumerated().map { (UInt64($0 + 1), $1.map { $0...$0 }) })
        return comparison.offset
    }

    @Test("A node follows its own clock while most clocks agree with it")
    mutating func ownClock() {
        #expect(follow(500, 0, day) == 500)
        #expect(comparison.errors == [2: day - 500])
        #expect(follow(day, day, day) == day)
        #expect(comparison.errors.isEmpty)
    }

    @Test("A node whose clock is ahead or behind follows the other clocks", arguments: [day, -day])
    mutating func wrongClock(error: Int64) {
        #expect(follow(error, 0, 7) == 0)
        #expect(comparison.errors == [0: error])
    }

    @Test("A confirmed time lasts when too few members are left to outvote a wrong clock", arguments: [day, -day])
    mutating func confirmedTime(error: Int64) {
        #expect(follow(0, 0, 0) == 0)
        #expect(follow(0, error) == 0)
        #expect(follow(error, 0) == 0)
        #expect(follow(error) == 0)
    }

    @Test("Two new members that disagree follow the earlier clock, also when its member has left")
    mutating func noMajority() {
        #expect(follow(day, nil) == day)
        #expect(!comparison.isConclusive)
        #expect(follow(day, 0) == 0)
        #expect(comparison.isConclusive)
        #expect(follow(day) == 0)
        #expect(follow(day, day) == day)
    }

    @Test("A heartbeat that was long on its way does not make a clock wrong")
    mutating func slowReading() {
        comparison.compare(own: 0...0, others: [(1, -day...5), (2, -day...5)])
        #expect(comparison.offset == 0 && comparison.errors.isEmpty)
    }
}

@Replicated
private distributed actor Alarm {
    private var rings = 0

    distributed func time() -> Timestamp { context.now }

    distributed func set(milliseconds: Int) { timer(after: .milliseconds(milliseconds)).ring() }

    distributed func ring() { rings += 1 }

    @Query
    distributed func hasRung() -> Bool { rings > 0 }
}

extension Alarm.Handle {
    fileprivate func waitUntilRung() async throws {
        while try await !hasRung() { try await Task.sleep(for: .milliseconds(5)) }
    }
}

@Suite("A member with a wrong clock", .timeLimit(.minutes(1)))
struct WrongClockTests {
    @Test(
        "A wrong clock moves no group's time by updates, timers or views, and its member is named",
        arguments: [day, -day])
    func isIgnored(error: Int64) async throws {
        let cluster = ClusterFixture(size: 3, failureTimeout: .seconds(1))
        let nodes = try await cluster.found()
        let alarms = try await hostEverywhere("alarm", on: nodes) { Alarm(actorSystem: $0) }
        // The first member fires the timers and leads the view changes.
        nodes[0].membership.tell { $0.readWallClock = { lockstep_realtime_ns() + error } }
        try await cluster.log.wait(for: "the clock of a member is wrong", "\"member\": a")
        for node in nodes {
            let text =
                "The clock of the member \"a\" is 86400 s \(error > 0 ? "ahead of" : "behind") the cluster's time."
            while await !node.report().problems.map(\.text).contains(text) {
                try await Task.sleep(for: .milliseconds(20))
            }
        }
        try await alarms[0].set(milliseconds: 1)
        try await alarms[0].waitUntilRung()
        await nodes[2].leave()
        let view = try await nodes[0].view { $0.members.count == 2 }
        for time in [try await alarms[0].time(), try #require(view.change).time] {
            #expect(abs(time.nanoseconds - lockstep_realtime_ns()) < day / 2)
        }
        await leave(nodes)
    }

    @Test("A timer fires after a restart though the group's time is ahead of all clocks")
    func timerOfAGroupThatIsAhead() async throws {
        try await DurableCluster.with { cluster in
            func start() async throws -> Alarm.Handle {
                try await cluster.start("a")[0].host("alarm", options: DurableCluster.options) {
                    Alarm(actorSystem: $0)
                }
            }
            let alarm = try await start()
            try await alarm.group.channel.queue.call(
                .ofTick(to: Timestamp(nanoseconds: lockstep_realtime_ns() + day)), deadline: .max, returning: Void.self)
            try await alarm.group.setRunsEffects(false)
            try await alarm.set(milliseconds: 10)
            #expect(try await !alarm.hasRung())
            await cluster.crash()
            try await start().waitUntilRung()
        }
    }
}
