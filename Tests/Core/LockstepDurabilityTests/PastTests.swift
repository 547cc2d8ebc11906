import Distributed
import Synchronization
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

/// Publishes numbers, and passes them on to the diary.
@Replicated
distributed actor DiaryFeeder {
    typealias Change = Int

    private var count = 0

    @discardableResult
    distributed func feed(_ number: Int) -> UpdateReceipt {
        count += 1
        publish(number)
        call(Diary.Handle(named: "diary")).add(number)
        return place()
    }

    distributed func place() -> UpdateReceipt { UpdateReceipt(version: context.version, time: context.now) }

    @Query
    distributed func fed() -> Int { count }
}

@Suite(.timeLimit(.minutes(2)))
struct PastTests {
    private func withFeeder(_ body: (DiaryFeeder.Handle, Diary.Handle) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            let node = try await cluster.start("a")[0]
            try await body(
                node.host("feeder", options: DurableCluster.options) { DiaryFeeder(actorSystem: $0) },
                node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) })
        }
    }

    /// Sends an update like a member whose clock is wrong.
    private func tick(_ queue: SendQueue, to time: Timestamp) async throws {
        try await queue.call(.ofTick(to: time), deadline: Duration.seconds(30).deadline, returning: Void.self)
    }

    @Test("Each member answers a query at any past version, across a snapshot and a restart")
    func versions() async throws {
        try await DurableCluster.with { cluster in
            let first = try await cluster.startDiary(on: "ab")[0]
            try await first.add(0..<3)
            try await first.group.takeSnapshot()
            try await first.add(3..<5)
            await cluster.crash()
            let diaries = try await cluster.startDiary(on: "ab")
            try await diaries[0].add(5..<7)
            for diary in diaries {
                for version in [7, 1, 2, 2, 0, 4, 3, 5, 6] {
                    #expect(try await diary.at(version: UInt64(version)).all() == Array(0..<version))
                }
                #expect(try await diary.all() == Array(0..<7))
            }
        }
    }

    @Test("A query at a past time keeps its answer after an update from a slow clock")
    func stableTime() async throws {
        try await withFeeder { _, diary in
            try await diary.add(1)
            let first = try await diary.group.lastUpdate
            let soon = first.time + .milliseconds(50)
            #expect(try await diary.at(time: first.time + .nanoseconds(-1)).all() == [])
            #expect(try await diary.at(time: soon).all() == [1])
            var late = CallArguments()
            let method = try #require(try diary.group.channel.method(ActorSchema.number(of: "add(_:)")))
            late.begin(CallHeader(.call, method: method.number, stamp: 1))
            try late.add(2)
            _ = try await diary.group.queue.call(late, deadline: Duration.seconds(30).deadline, returning: Int.self)
            #expect(try await diary.at(time: first.time).all() == [1])
            #expect(try await diary.at(time: soon).all() == [1])
        }
    }

    @Test(
        "A query at a past time never shows an update before its cause, even if the cause's clock is ahead",
        arguments: [false, true])
    func consistentCut(isForwarded: Bool) async throws {
        try await withFeeder { feeder, diary in
            try await tick(feeder.group.queue, to: feeder.place().time + .seconds(3600))
            let cause = try await isForwarded ? feeder.feed(1) : feeder.place()
            if !isForwarded { try await diary.add(1) }
            try await diary.group.wait { $0.all() == [1] }
            #expect(try await diary.at(time: cause.time).all() == [])
            #expect(try await diary.at(time: feeder.place().time).all() == [1])
        }
    }

    @Test("A query of the past republishes no change, and its thread ends afterwards")
    func leavesNothing() async throws {
        try await withFeeder { feeder, _ in
            try await feeder.feed(1)
            var changes = feeder.group.changes(after: .end(of: 0)).makeAsyncIterator()
            #expect(try await feeder.at(version: 1).fed() == 1)
            let next = try await feeder.feed(2)
            #expect(try await changes.next() == .change(1, cursor: .first(of: 1)))
            #expect(try await changes.next() == .change(2, cursor: .first(of: next.version)))
            let channel = try feeder.group.channel
            while channel.past.withLock({ $0?.hasThread == true }) { try await Task.sleep(for: .milliseconds(50)) }
            #expect(try await feeder.at(version: next.version).fed() == 2)
        }
    }

    @Test("A query of discarded history or of the future is refused, and so is an update of the past")
    func refusals() async throws {
        try await DurableCluster.with { cluster in
            var options = DurableCluster.options
            options.snapshots.retention = .snapshots(1)
            let diary = try await cluster.startDiary(on: "a", options: options)[0]
            try await diary.add(0..<3)
            try await diary.group.takeSnapshot()
            for handle in [diary.at(version: 2), diary.at(version: 4), diary.at(time: Timestamp(nanoseconds: .max))] {
                #expect(await code { _ = try await handle.all() } == .historyUnavailable)
            }
            #expect(await code { try await diary.at(version: 3).add(9) } == .unsupported)
            #expect(try await diary.at(version: 2).at(version: 3).all() == [0, 1, 2])
        }
    }

    @Test("A client queries the past as a member does")
    func client() async throws {
        try await DurableCluster.with { cluster in
            let own = try await cluster.startDiary(on: "a")[0]
            try await own.add(7)
            let receipt = try await own.group.lastUpdate
            try await own.add(8)
            var configuration = ClientConfiguration(cluster: cluster.name)
            configuration.key = cluster.configuration(of: "a", expecting: 1).key
            let client = try await Client.connect(configuration)
            let diary = try await client.group(Diary.self, "diary")
            #expect(try await diary.at(time: receipt.time).all() == [7])
            #expect(try await diary.at(version: receipt.version - 1).all() == [])
            #expect(
                await code { _ = try await diary.at(time: Timestamp(nanoseconds: .max)).all() } == .historyUnavailable)
            #expect(await code { try await diary.at(time: receipt.time).add(9) } == .unsupported)
            await client.close()
        }
    }

    @Test("An in-memory group refuses queries of the past, and its handle stays small")
    func inMemory() async throws {
        #expect(MemoryLayout<GroupWay>.size == 8)
        try await DurableCluster.with { cluster in
            let diary = try await cluster.startDiary(on: "a", options: GroupOptions())[0]
            #expect(await code { _ = try await diary.at(version: 1).all() } == .unsupported)
        }
    }
}
