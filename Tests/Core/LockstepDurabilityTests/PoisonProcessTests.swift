import Distributed
import Foundation
import LockstepCoreTesting
import LockstepLog
import LockstepShards
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

/// The way in which the actors of this process fail. It is set only in child processes, so the test's own can run every update.
private let fault = Mutex<Fault?>(nil)

private enum Fault: Codable {
    case trap, abort, recursion, kill

    static func occur() {
        func descend(_ depth: Int) -> Int { depth < 0 ? 0 : descend(depth + 1) ^ depth.hashValue }
        switch fault.withLock({ $0 }) {
        case .trap: fatalError("planted")
        case .abort: Foundation.abort()
        case .recursion: print(descend(0))
        case .kill: raise(SIGKILL)
        case nil: break
        }
    }
}

/// Remembers the versions of the updates that it has run.
@Replicated
private distributed actor Brittle {
    private var versions: [UInt64] = []

    distributed func add(fails: Bool) {
        if fails { Fault.occur() }
        versions.append(context.version)
    }

    distributed func failLater() { timer(after: .milliseconds(1)).add(fails: true) }

    @Query distributed func all() -> [UInt64] { versions }
}

@Replicated
private distributed actor Watcher: ViewAware {
    private var heard: UInt64 = 0

    func viewChanged(_ view: GroupView) {
        Fault.occur()
        heard += 1
    }

    /// Returns the number of versions that it has not heard of.
    @Query distributed func missed() -> UInt64 { context.version - heard }
}

@Replicated
private distributed actor Caller {
    typealias Effect = String

    distributed func call(_ receivers: [String]) { for receiver in receivers { perform(receiver) } }
}

/// Counts the failures of its effects.
@Replicated
private distributed actor Retrier {
    typealias Effect = Int
    private var failures = 0

    distributed func begin(_ count: Int) { for number in 0..<count { perform(number) } }

    func effectFailed(_ failure: EffectFailure) {
        Fault.occur()
        failures += 1
    }

    @Query distributed func failureCount() -> Int { failures }
}

@Replicated(key: Int.self)
private distributed actor Alarm {
    private var rings = 0

    @Keyed(by: "others") distributed func set(_ others: [Int]) {
        for other in others { withActor(other) { _ = $0.timer("alarm", after: .zero).ring() } }
    }

    distributed func ring() {
        Fault.occur()
        rings += 1
    }

    distributed func snooze() { timer("snooze", after: .zero).wake() }

    distributed func wake() { rings += 1 }

    distributed func cancel() -> Bool { cancelTimer("alarm") }

    @Query distributed func ringCount() -> Int { rings }
}

@Suite("Updates that crash the members of a durable group", .onOwnThreads, .timeLimit(.minutes(2)))
struct PoisonProcessTests {
    @Test("An update that has crashed all members is skipped at their restart, without an operator")
    func skipReachesAll() async throws {
        try await DurableCluster.with { cluster in
            await withDiscardingTaskGroup { tasks in
                for node in ["a", "b", "c"] {
                    tasks.addTask {
                        await cluster.runChild(Child(node: node, expecting: 3, work: node == "a" ? .call : .wait))
                    }
                }
            }
            var groups = try await cluster.startBrittle(on: "bac")
            try await groups[0].add(fails: false)
            try await cluster.lines.wait(for: "a call has crashed the members", "add(fails:)")
            groups += try await cluster.startBrittle(on: "d")
            for group in groups { #expect(try await group.all() == [1, 3]) }
            await cluster.crash()
            for group in try await cluster.startBrittle(on: "abcd") { #expect(try await group.all() == [1, 3]) }
        }
    }

    @Test("Each kind of crash costs its call", arguments: [Fault.trap, .abort, .recursion])
    fileprivate func sameBuild(fault: Fault) async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(fault: fault))
            let brittle = try await cluster.startBrittle(on: "a")[0]
            #expect(try await brittle.all() == [1])
            #expect(try !cluster.files(of: "a").keys.contains { $0.lastPathComponent.hasPrefix("crash-") })
        }
    }

    @Test("The other calls of a batch run, although one call of the batch has crashed the member")
    func batch() async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(work: .batch))
            let brittle = try await cluster.startBrittle(on: "a")[0]
            #expect(try await brittle.all() == [1, 1])
        }
    }

    @Test("A call that has crashed the member twice is refused, and other calls run")
    func repeated() async throws {
        try await DurableCluster.with { cluster in
            for _ in 0..<2 { await cluster.runChild(Child()) }
            let brittle = try await cluster.startBrittle(on: "a")[0]
            #expect(await code { try await brittle.add(fails: true) } == .replicaCrashed)
            try await brittle.add(fails: false)
            #expect(try await brittle.all() == [1, 3, 6])
        }
    }

    @Test("A kill in the middle of an update skips nothing")
    func killed() async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(fault: .kill))
            let brittle = try await cluster.startBrittle(on: "a")[0]
            #expect(try await brittle.all() == [1, 2])
        }
    }

    @Test(
        "A member that crashed alone rejoins the others with the update, even if told to skip it",
        arguments: [false, true])
    func crashedAlone(skips: Bool) async throws {
        try await DurableCluster.with { cluster in
            let others = try await cluster.startBrittle(on: "bc")
            #expect(try await others[0].all() == [])
            await cluster.runChild(Child(expecting: 2))
            #expect(try await others[0].all() == [1, 2])
            if skips { try Poison.skip(version: 2, of: "brittle", on: LocalDisk(cluster.directory(of: "a"))) }
            #expect(try await cluster.startBrittle(on: "a")[0].all() == [1, 2])
        }
    }

    @Test("A skipped timer does not run again")
    func timer() async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(work: .timer))
            let brittle = try await cluster.startBrittle(on: "a")[0]
            try await brittle.add(fails: false)
            #expect(try await brittle.group.status().timers == 0)
            #expect(try await brittle.all() == [3])
        }
    }

    @Test("A crash in viewChanged is skipped")
    func viewChanged() async throws {
        try await DurableCluster.with { cluster in
            #expect(try await cluster.start("a")[0].hostWatcher().missed() == 0)
            await cluster.crash()
            await cluster.runChild(Child(work: .watch))
            #expect(try await cluster.start("a")[0].hostWatcher().missed() == 1)
            try await cluster.lines.wait(for: "has crashed in an update", "viewChanged(_:)")
        }
    }

    @Test("After the timers of three keys have crashed the member, the other timers of that method wait, and calls run")
    func timersOfManyKeys() async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(work: .setAlarms))
            for _ in 0..<2 { await cluster.runChild(Child(work: .hostAlarms)) }
            let alarms = try await cluster.start("a")[0].hostAlarms()
            // This timer is due after all others.
            try await alarms[0].snooze()
            while try await alarms[0].ringCount() == 0 { try await Task.sleep(for: .milliseconds(5)) }
            var waiting = 0
            for key in 1...10 where try await alarms[key].cancel() { waiting += 1 }
            #expect(waiting == 7)
            try await alarms[1].ring()
            #expect(try await alarms[1].ringCount() == 1)
        }
    }

    @Test("After a handler has crashed the member twice, the further outcomes wait")
    func handler() async throws {
        try await DurableCluster.with { cluster in
            for count in [5, 0] { await cluster.runChild(Child(work: .failEffects(count))) }
            let retrier = try await cluster.start("a")[0].hostRetrier()
            while try await retrier.group.status().timers < 3 { try await Task.sleep(for: .milliseconds(5)) }
            #expect(try await retrier.failureCount() == 0)
        }
    }

    @Test("An effect whose closure has crashed the member waits for the next release, and other effects run")
    func effect() async throws {
        try await DurableCluster.with { cluster in
            await cluster.runChild(Child(work: .effect))
            var (receivers, performed) = AsyncStream.makeStream(of: String.self)
            let node = try await cluster.start("a")[0]
            let caller = try await node.hostCaller(build: 1) { [performed] in performed.yield($0) }
            try await cluster.lines.wait(for: "an effect could not be done", "has crashed this node")
            try await caller.call(["healthy"])
            #expect(await receivers.first { _ in true } == "healthy")
            await node.leave()

            (receivers, performed) = AsyncStream.makeStream(of: String.self)
            _ = try await cluster.start("a")[0].hostCaller(build: 2) { [performed] in performed.yield($0) }
            #expect(await receivers.contains("broken"))
        }
    }
}

/// A member in another process, which its fault ends.
private struct Child: Codable {
    enum Work: Codable {
        case call, batch, timer, watch, effect, setAlarms, hostAlarms, wait
        case failEffects(Int)
    }

    var node = "a"
    var expecting = 1
    var fault = Fault.trap
    var work = Work.call
}

private func live(as child: Child, in cluster: String) async throws {
    fault.withLock { $0 = child.fault }
    let node = try await Node.join(
        DurableCluster(name: cluster).configuration(of: child.node, expecting: child.expecting))
    switch child.work {
    case .call:
        let brittle = try await node.hostBrittle()
        for fails in [false, true] { try await brittle.add(fails: fails) }
    case .batch:
        try await node.hostBrittle().batch { batch in
            for fails in [false, true, false] { _ = try batch.add(fails: fails) }
        }
    case .timer: try await node.hostBrittle().failLater()
    case .watch: _ = try await node.hostWatcher()
    case .effect:
        let caller = try await node.hostCaller(build: 1) { _ in
            // The crash comes after a suspension, and in a child task.
            try await Task.sleep(for: .milliseconds(1))
            await withDiscardingTaskGroup { $0.addTask { Fault.occur() } }
        }
        try await caller.call(["broken"])
    case .setAlarms: try await node.hostAlarms()[0].set(Array(1...10))
    case .hostAlarms:
        async let _ = node.hostAlarms()
        // With a slow disk, the next crash would come before the last skip is stored, unless the replay waits for that.
        for _ in 0..<300 {
            try await node.withPausedDisk { try await Task.sleep(for: .milliseconds(200)) }
            try await Task.sleep(for: .milliseconds(1))
        }
    case .failEffects(let count): try await node.hostRetrier().begin(count)
    case .wait: _ = try await node.hostBrittle()
    }
    try await Task.sleep(for: .seconds(60))
    exit(EXIT_SUCCESS)
}

extension Node {
    fileprivate func hostBrittle() async throws -> Brittle.Handle {
        try await host("brittle", options: DurableCluster.options) { Brittle(actorSystem: $0) }
    }

    fileprivate func hostCaller(build: UInt64, perform: @escaping @Sendable (String) async throws -> Void)
        async throws -> Caller.Handle
    {
        var options = DurableCluster.options
        options.build = build
        return try await host("brittle", options: options, performing: { receiver, _ in try await perform(receiver) }) {
            Caller(actorSystem: $0)
        }
    }

    fileprivate func hostAlarms() async throws -> Alarm.Sharded {
        try await host("alarms", shards: 1, options: DurableCluster.options) { Alarm(actorSystem: $0) }
    }

    fileprivate func hostRetrier() async throws -> Retrier.Handle {
        var options = DurableCluster.options
        options.effectAttemptsMax = 1
        return try await host("brittle", options: options, performing: { _, _ in throw POSIXError(.ECONNREFUSED) }) {
            Retrier(actorSystem: $0)
        }
    }

    fileprivate func hostWatcher() async throws -> Watcher.Handle {
        try await host("brittle", options: DurableCluster.options) { Watcher(actorSystem: $0) }
    }
}

extension DurableCluster {
    fileprivate func runChild(_ child: Child) async {
        _ = await Task(executorPreference: OwnThreads()) { [name] in
            await #expect(processExitsWith: .failure) { [child = child as Child, name = name as String] in
                try await live(as: child, in: name)
            }
        }.value
    }

    fileprivate func startBrittle(on names: String) async throws -> [Brittle.Handle] {
        var handles: [Brittle.Handle] = []
        for node in try await start(names) { handles.append(try await node.hostBrittle()) }
        return handles
    }
}
