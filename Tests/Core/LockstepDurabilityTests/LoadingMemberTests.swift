import Foundation
import LockstepLog
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// An actor that reports each step of its replica, and whose snapshot waits for a latch.
@Replicated
distributed actor Pedometer {
    private var token: Turnstile.Token?
    @Local private var noteStep: @Sendable () -> Void

    init(actorSystem: LockstepSystem, noteStep: @escaping @Sendable () -> Void = {}) {
        self.actorSystem = actorSystem
        self.noteStep = noteStep
    }

    distributed func put(_ token: Turnstile.Token) { self.token = token }

    distributed func step() { noteStep() }
}

@Suite("A member that loads a durable group", .timeLimit(.minutes(2)))
struct LoadingMemberTests {
    private func host(on node: Node) async throws -> Turnstile.Handle {
        try await node.host("turnstile", options: DurableCluster.options) { Turnstile(actorSystem: $0) }
    }

    @Test("A member that is out of its cluster unlocks its data directory without loading the rest of the snapshot")
    func loadIsAbandoned() async throws {
        try await DurableCluster.with { cluster in
            let latches = ["first", "last"].map { "\(cluster.name)-\($0)" }
            let turnstile = try await host(on: cluster.start("a")[0])
            try await turnstile.put(Turnstile.Token(latch: latches[0]))
            try await turnstile.put(Turnstile.Token(latch: String(repeating: "x", count: 200)), count: 5000)
            try await turnstile.put(Turnstile.Token(latch: latches[1]))
            try await turnstile.group.takeSnapshot()
            await cluster.crash()

            Turnstile.Token.closedLatches.withLock { $0 += latches }
            defer { for latch in latches { Latch.named(latch).open() } }
            let node = try await cluster.start("a")[0]
            let loading = try await host(on: node)
            while try await loading.group.status().load.map({ $0.fraction > 0 }) != true {
                try Task.checkCancellation()
            }
            let log = try #require(node.lifecycle.incarnation.registry.pollers.log)
            log.end(because: .hasLeft)
            Latch.named(latches[0]).open()
            await log.close()
            #expect(log.hangingWrite == nil)
        }
    }

    @Test(
        "A member counts as loading, and sends clients elsewhere, until it has run the updates that came during its load"
    )
    func catchesUpFirst() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            var handles: [Pedometer.Handle] = []
            for node in nodes {
                handles.append(
                    try await node.host("steps", options: DurableCluster.options) { Pedometer(actorSystem: $0) })
            }
            try await handles[2].put(Turnstile.Token(latch: cluster.name))
            try await handles[2].group.takeSnapshot()
            await cluster.crash("c")
            try await handles[0].put(Turnstile.Token(latch: "open"))
            Turnstile.Token.closedLatches.withLock { $0.append(cluster.name) }
            defer { Latch.named(cluster.name).open() }
            let steps = Atomic(0)
            let late = try await cluster.start("c")[0]
            let loading = try await late.host("steps", options: DurableCluster.options) {
                Pedometer(actorSystem: $0) {
                    usleep(2000)
                    let queue = try? late.lifecycle.incarnation.registry.channel(to: "steps").queue
                    if queue?.isServedElsewhere.load(ordering: .relaxed) == true { steps.add(1, ordering: .relaxed) }
                }
            }
            // The load may not have begun yet. A request that the member took now would wait for the whole load.
            let answer = PendingReply()
            let handler = ClientRequestHandler(node: "c", registry: late.lifecycle.incarnation.registry)
            await handler.begin(.keep("steps", SessionKey(opened: 1, nonce: 1)), as: 1) { answer.succeed($0) }
            #expect("\(try await answer.value(as: ClientMessage.self))".contains("did not run the call"))
            while try await loading.group.status().load == nil { try Task.checkCancellation() }
            for _ in 0..<400 { try await handles[0].step() }
            Latch.named(cluster.name).open()

            let registry = nodes[0].lifecycle.incarnation.registry
            let member = late.lifecycle.incarnation.registry.view.me.incarnation
            while try await registry.on(registry.pollers.first, { $0.catalogue.state.isRestoring(member) }) {
                try await Task.sleep(for: .milliseconds(2))
            }
            #expect(steps.load(ordering: .relaxed) == 400)
        }
    }

    @Test("A member that cannot write the first snapshot of a group leaves, and the group begins without it")
    func firstSnapshotFails() async throws {
        try await DurableCluster.with { cluster in
            let nodes = try await cluster.start("abc")
            _ = try await host(on: nodes[2])
            // Folders take the names of the next snapshots. The log and the manifest can still be written, as on a full disk.
            let file = try #require(cluster.history(of: "turnstile", at: "c").snapshots.last?.top.file)
            let last = try #require(Int(file.trimmingPrefix("snapshot-")))
            for number in last + 1...last + 10 {
                let path = "\(cluster.directory(of: "c"))/snapshot-\(number)"
                try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
            }
            func hostDiary(on node: Node) async throws -> Diary.Handle {
                try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) }
            }
            let diaries = [try await hostDiary(on: nodes[0]), try await hostDiary(on: nodes[1])]
            #expect(await code { _ = try await hostDiary(on: nodes[2]) } == .storageFailed)
            #expect(try await diaries[0].add(1) == 1)
        }
    }

    @Test("The other members answer a client whose policy chooses the loading member")
    func clientGoesElsewhere() async throws {
        try await DurableCluster.with { cluster in
            var handles: [Turnstile.Handle] = []
            for node in try await cluster.start("abc") { handles.append(try await host(on: node)) }
            try await handles[2].put(Turnstile.Token(latch: cluster.name))
            try await handles[2].group.takeSnapshot()
            var configuration = ClientConfiguration(cluster: cluster.name)
            configuration.key = cluster.configuration(of: "a", expecting: 3).key
            let client = try await Client.connect(configuration)
            let turnstile = try await client.group(Turnstile.self, "turnstile", through: .roundRobin)

            await cluster.crash("c")
            try await turnstile.put(Turnstile.Token(latch: "open"))
            Turnstile.Token.closedLatches.withLock { $0.append(cluster.name) }
            defer { Latch.named(cluster.name).open() }
            let loading = try await host(on: cluster.start("c")[0])
            while try await loading.group.status().load == nil { try Task.checkCancellation() }

            for count in 3...30 {
                try await turnstile.put(Turnstile.Token(latch: "open"))
                #expect(try await turnstile.count() == count)
            }
            await client.close()
        }
    }
}
