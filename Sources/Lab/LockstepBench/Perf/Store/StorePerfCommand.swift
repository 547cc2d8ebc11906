import ArgumentParser
import Dispatch
import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet
import LockstepTesting
import Synchronization

/// Measures the store through its Redis port, beside Valkey or Redis.
struct StorePerfCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "store",
        abstract: "Measure the store's writes, reads, memory and failover beside Valkey or Redis.",
        discussion: """
            Values have 64 bytes, and the rates are for random keys among 100,000. The durable peer is a primary and two replicas with \
            'appendfsync always', and each of its batches is followed by WAIT 2 and WAITAOF 1 2. The command 'lockstep' must be built.
            """)

    /// The connections and the length of the pipelines of each load of writes, and the least ratio to the peer's rate.
    private static let writeLoads = [(50, 16, 3.0), (50, 1, 1.5), (1, 1, 1.5)]
    /// The connections and the length of the pipelines of each load of reads.
    private static let readLoads = [(50, 16), (50, 1), (1, 1)]
    private static let value = String(repeating: "v", count: 64)

    @Option(
        help: ArgumentHelp(
            "The program valkey-server or redis-server. Without it, only the store is measured.", valueName: "path"))
    var peer: String?

    @Option(help: "The seconds of each of the three rounds of a load.")
    var seconds = 1.0

    @Option(help: "The number of values with which memory and snapshots are measured.")
    var values = 1_000_000

    @Option(help: ArgumentHelp("The folder in which the servers keep their data.", valueName: "path"))
    var directory: String?

    @Flag(
        help:
            "Let the nodes talk by TCP, as between hosts, and not by shared memory. The peer's replicas always use TCP."
    )
    var tcp = false

    @Flag(help: "Leave out the failover, the memory and the snapshot.")
    var ratesOnly = false

    @OptionGroup var output: ReportOutput

    private var keyCount: Int { min(values, 100_000) }

    func validate() throws {
        try ValidationError.check(seconds: seconds)
        try ValidationError.check(values, in: 1000...100_000_000, named: "--values")
    }

    func run() throws {
        Interruption.watch()
        var report = GoalReport()
        let store = try Servers.store(usesTCP: tcp, in: directory)
        try fill(store, upTo: keyCount)
        try measureWrites(store, &report)
        let lone = try peer.map { try Servers.peer($0, isReplicated: false, in: directory) }
        try lone.map { try fill($0, upTo: keyCount) }
        for (connections, length) in Self.readLoads {
            let reads = batches(of: length) { $0.add(["GET", $1], lines: 2) }
            try compare(
                "GET, \(connections) × \(length)", atLeast: 0.6, (store.addresses[1], reads),
                lone.map { ($0.addresses[0], reads) }, connections, length, &report)
        }
        if !ratesOnly {
            try measureFailover(store, &report)
            try measureMemory(store, lone, &report)
        }
        withExtendedLifetime((store, lone)) {}
        try output.write(report)
    }

    private static func key(_ number: Int) -> String { "key:" + String(1_000_000_000_000 + number).dropFirst() }

    private func batches(of length: Int, _ add: (inout RedisLoad.Batch, _ key: String) -> Void) -> [RedisLoad.Batch] {
        (0..<keyCount / length).map { _ in
            (0..<length).reduce(into: .init()) { batch, _ in add(&batch, Self.key(.random(in: 0..<keyCount))) }
        }
    }

    private func writes(of length: Int) -> [RedisLoad.Batch] {
        batches(of: length) { $0.add(["SET", $1, Self.value]) }
    }

    private func fill(_ servers: Servers, upTo count: Int) throws {
        let batches = stride(from: 0, to: count, by: 100).lazy.map { start in
            RedisLoad.Batch((start..<min(start + 100, count)).map { ["SET", Self.key($0), Self.value] })
        }
        try RedisLoad(servers.addresses[0], connections: 4).run(batches)
    }

    private func measureWrites(_ store: Servers, _ report: inout GoalReport) throws {
        let durable = try peer.map { try Servers.peer($0, isReplicated: true, in: directory) }
        try durable.map { try fill($0, upTo: keyCount) }
        for (connections, length, bound) in Self.writeLoads {
            let ours = writes(of: length)
            let theirs = ours.map { batch in
                var batch = batch
                batch.add(["WAIT", "2", "0"])
                batch.add(["WAITAOF", "1", "2", "0"], lines: 3)
                return batch
            }
            try compare(
                "durable SET, \(connections) × \(length)", atLeast: bound, (store.addresses[0], ours),
                durable.map { ($0.addresses[0], theirs) },
                connections, length, &report)
        }
        withExtendedLifetime(durable) {}
    }

    /// Measures the commands a second of the store and of the peer in turn, and reports the medians of three rounds.
    private func compare(
        _ name: String, atLeast bound: Double, _ ours: (NodeAddress, [RedisLoad.Batch]),
        _ theirs: (NodeAddress, [RedisLoad.Batch])?,
        _ connections: Int, _ length: Int, _ report: inout GoalReport
    ) throws {
        let rounds = try (0..<3).map { _ in
            try [ours, theirs].compactMap(\.self).map { server, batches in
                let load = try RedisLoad(server, connections: connections)
                let watch = Stopwatch()
                let count = try load.run(batches) { watch.seconds < seconds }.count
                return UInt64(Double(count * length) / watch.seconds)
            }
        }
        let rate = rounds.map { $0[0] }.median
        report.add("\(name), a second", rate)
        guard theirs != nil else { return }
        report.add("\(name), a second, peer", rounds.map { $0[1] }.median)
        report.goals.append(Goal("\(name) / peer", rate, to: rounds.map { $0[1] }.median, atLeast: bound))
    }

    /// Kills each node twice, and takes the longest write of another node's client after each kill.
    private func measureFailover(_ store: Servers, _ report: inout GoalReport) throws {
        let writes = writes(of: 1)
        let pauses = try (0..<6).map { round in
            let victim = round % 3
            let load = try RedisLoad(store.addresses[(round + 1) % 3])
            let watch = Stopwatch()
            _ = try load.run(writes) { watch.seconds < 0.5 }
            store.processes[victim].kill()
            let times = try load.run(writes) { watch.seconds < 0.7 }
            try store.restart(victim)
            try RedisLoad(store.addresses[victim]).run([RedisLoad.Batch([["GET", Self.key(0)]], linesEach: 2)])
            return times.reduce(0, max)
        }
        report.add("longest write after a kill, median ns", pauses.median)
        report.add("longest write after a kill, most ns", pauses.reduce(0, max))
        report.goals.append(Goal("milliseconds of waiting after a kill", pauses.median, to: 1_000_000, atMost: 20))
    }

    private func measureMemory(_ store: Servers, _ lone: Servers?, _ report: inout GoalReport) throws {
        try fill(store, upTo: values)
        try lone.map { try fill($0, upTo: values) }
        let own = [("a node", store), ("the peer", lone)].compactMap { name, servers -> UInt64? in
            guard let memory = servers?.memory.max(by: { $0.ownBytes < $1.ownBytes }) else { return nil }
            report.add("bytes of \(name), without code", memory.ownBytes)
            report.add("bytes of \(name), with code", memory.residentBytes)
            return memory.ownBytes
        }
        if own.count == 2 { report.goals.append(Goal("memory without code / peer", own[0], to: own[1], atMost: 1.5)) }
        let saving = DispatchGroup()
        let address = store.addresses[0]
        let writes = writes(of: 1)
        let saved = Mutex<Result<Void, any Error>?>(nil)
        DispatchQueue.global().async(group: saving) {
            let result = Result<Void, any Error> { try RedisLoad(address).run([RedisLoad.Batch([["SAVE"]])]) }
            saved.withLock { $0 = result }
        }
        let times = try RedisLoad(address).run(writes) { saving.wait(timeout: .now()) == .timedOut }
        try saved.withLock { $0 }?.get()
        report.add("writes during a snapshot", UInt64(times.count))
        report.goals.append(
            Goal("milliseconds of the longest write in a snapshot", times.reduce(0, max), to: 1_000_000, atMost: 20))
    }
}
