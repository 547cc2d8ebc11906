import Distributed
import Foundation
import LockstepLog
@_spi(Services) import LockstepShards
import LockstepTesting
import Logging
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine

@Replicated
distributed actor Bookings {
    typealias Effect = String

    private var seats = KeyedMap<String, Int>()
    @PerShard private var charges: [EffectID: String] = [:]
    @Local private var beforeMove: @Sendable (_ version: UInt64) throws -> Void

    init(actorSystem: LockstepSystem, beforeMove: @escaping @Sendable (UInt64) throws -> Void = { _ in }) {
        self.actorSystem = actorSystem
        self.beforeMove = beforeMove
    }

    @Keyed(by: "guest")
    distributed func book(for guest: String) {
        charges[perform(guest)] = guest
        seats[guest, default: 0] += 1
    }

    @Keyed(by: "guest")
    distributed func release(_ guest: String) { seats[guest, default: 0] -= 1 }

    @Keyed(by: "giver", "taker")
    distributed func move(from giver: String, to taker: String) throws {
        try beforeMove(context.version)
        seats[giver, default: 0] -= 1
        seats[taker, default: 0] += 1
    }

    @Keyed(by: "guests") @Query
    distributed func counts(of guests: [String]) -> [Int] { guests.map { seats[$0, default: 0] } }

    func effectFailed(_ failure: EffectFailure) {
        guard let guest = charges.removeValue(forKey: failure.id) else { return }
        release(guest)
    }

    /// Leaves an effect that belongs to no key, so its handler has no key either.
    distributed func chargeWithoutKey(_ guest: String) { charges[perform(guest)] = guest }
}

/// Runs in the first handler of a ``Traveller``, with the version of its update.
private let onFirstOutcome = Mutex<(@Sendable (UInt64) -> Void)?>(nil)

@Replicated
private distributed actor Agency {
    distributed func confirm() {}
}

@Replicated(key: String.self)
private distributed actor Traveller: ResultAware {
    private var confirmations = 0

    distributed func book() { call(Agency.Handle(named: "agency")).confirm() }
    @Query distributed func confirmed() -> Int { confirmations }

    func effectSucceeded(_ result: EffectResult) {
        onFirstOutcome.withLock { $0.take() }?(context.version)
        confirmations += 1
    }
}

private final class ErrorLines: Sendable {
    let lines = Mutex<[String]>([])

    struct Handler: LogHandler {
        let errors: ErrorLines
        var logLevel = Logger.Level.error
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { errors.lines.withLock { $0.append("\(event.message)") } }
    }
}

@Suite("A step that fails in a shard", .timeLimit(.minutes(2)))
struct FailedStepTests {
    @Test(
        "A handler undoes the step of its keys, and the write of a handler without keys is refused aloud",
        arguments: [1, 3])
    func compensation(shards: Int) async throws {
        let errors = ErrorLines()
        try await withTestCluster(of: 1, logger: Logger(label: "test") { _ in ErrorLines.Handler(errors: errors) }) {
            cluster in
            var options = GroupOptions()
            options.effectAttemptsMax = 1
            let bookings = try await cluster["a"].host(
                "bookings", shards: shards, options: options, performing: { _, _ in throw Overdrawn(missing: 1) },
                { Bookings(actorSystem: $0) })
            try await bookings.book(for: "ann")
            try await bookings.all.chargeWithoutKey("ann")
            try await cluster.advanceClock(by: .seconds(1))
            #expect(try await bookings.counts(of: ["ann"]) == [0])
            while !errors.lines.withLock({ $0.contains("a write to a KeyedMap was refused") }) {
                try await Task.sleep(for: .milliseconds(1))
            }
        }
    }

    @Test(
        "A key still gets an outcome that has come in a skipped update, in which another key's handler may have crashed"
    )
    func skippedOutcome() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let directory = try #require(try cluster["a"].configuration.dataDirectory)
            func host() async throws -> Traveller.Sharded {
                let options = GroupOptions(durability: .everyMember)
                _ = try await cluster["a"].host("agency", options: options) { Agency(actorSystem: $0) }
                return try await cluster["a"].host("travellers", shards: 1, options: options) {
                    Traveller(actorSystem: $0)
                }
            }
            let (versions, crash) = AsyncThrowingStream<UInt64, any Error>.makeStream()
            onFirstOutcome.withLock {
                $0 = { version in
                    crash.yield(
                        with: Result {
                            try FileManager.default.copyItem(atPath: directory, toPath: "\(directory)-crashed")
                        }.map { version })
                }
            }
            try await host()["ann"].book()
            let version = try #require(try await versions.first { _ in true })
            try await skipAfterCrash(version: version, of: "travellers/0", in: cluster)
            try await cluster.restart()
            let travellers = try await host()
            while try await travellers["ann"].confirmed() == 0 { try await Task.sleep(for: .milliseconds(5)) }
        }
    }

    /// The key "b" is in shard 0, and "a" in shard 1. A copy of the directory from inside the method is the directory that a trap leaves.
    @Test("Skipping a call that has crashed with borrowed entries loses only that call")
    func skippedTransfer() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let directory = try #require(try cluster["a"].configuration.dataDirectory)
            func host(beforeMove: @escaping @Sendable (UInt64) throws -> Void = { _ in }) async throws
                -> Bookings.Sharded
            {
                try await cluster["a"].host(
                    "bookings", shards: 2, options: GroupOptions(durability: .everyMember), performing: { _, _ in },
                    { Bookings(actorSystem: $0, beforeMove: beforeMove) })
            }
            let first = try await host { version in
                try FileManager.default.copyItem(atPath: directory, toPath: "\(directory)-crashed")
                throw Overdrawn(missing: Int(version))
            }
            try await first.book(for: "b")
            try await first.shards.verify()
            try await cluster.advanceClock(by: .seconds(1))
            let crash = try await #require(throws: Overdrawn.self) { try await first.move(from: "b", to: "a") }
            try await skipAfterCrash(version: UInt64(crash.missing), of: "bookings/1", in: cluster)

            for moves in 0..<2 {
                try await cluster.restart()
                let again = try await host()
                #expect(try await again.counts(of: ["b", "a"]) == [1 - moves, moves])
                try await again.move(from: "b", to: "a")
                try await again.shards.verify()
            }
        }
    }

    @Test("Skipping an update does not skip the part of a call whose other parts have run")
    func skippedPart() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let directory = try #require(try cluster["a"].configuration.dataDirectory)
            let (versions, crash) = AsyncStream<UInt64>.makeStream()
            func host(crashes: Bool) async throws -> Splitter.Sharded {
                try await cluster["a"].host("splitter", shards: 2, options: GroupOptions(durability: .everyMember)) {
                    Splitter(actorSystem: $0) { parts, version in
                        guard crashes, try parts["a".slot] != nil else { return }
                        try FileManager.default.copyItem(atPath: directory, toPath: "\(directory)-crashed")
                        crash.yield(version)
                    }
                }
            }
            let first = try await host(crashes: true)
            try await first.shards.verify()
            try await cluster.advanceClock(by: .seconds(1))
            _ = try await first.touch(["a", "b"])
            let version = try #require(await versions.first { _ in true })
            try await skipAfterCrash(version: version, of: "splitter/1", in: cluster)
            try await cluster.restart()
            let again = try await host(crashes: false)
            #expect(try await [again.touch(["a"]), again.touch(["b"])] == [1, 1])
        }
    }

    /// Ends the node, gives it the directory that the crash has left, and marks an update as skipped.
    private func skipAfterCrash(version: UInt64, of group: String, in cluster: TestCluster) async throws {
        let directory = try #require(try cluster["a"].configuration.dataDirectory)
        try await cluster.crash(["a"])
        try FileManager.default.removeItem(atPath: directory)
        try FileManager.default.moveItem(atPath: "\(directory)-crashed", toPath: directory)
        try Poison.skip(version: version, of: group, on: LocalDisk(directory))
    }
}
