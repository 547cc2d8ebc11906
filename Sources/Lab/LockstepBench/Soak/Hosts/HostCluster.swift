import CLockstep
import Foundation
import LockstepConsole
import LockstepCoreTesting
import LockstepFleet

/// One cluster of `lockstep-lab soak --hosts`: waves of faults, after each of which the cluster must come back by itself.
final class HostCluster: SoakCluster {
    struct Setup {
        var hosts: Int
        var kinds: [HostFault]
        /// The members' `failureTimeout`, in milliseconds.
        var failureTimeout: Int
        /// The number of faults after which the soak ends; nil if it ends after a time.
        var faults: Int?
    }

    static let counts: [SoakCount] = [.faults, .waves, .outages, .acknowledged]
    /// The number of faults after which the next cluster begins, with the next seed.
    static let faultsMax = 125

    private let setup: Setup
    private var plan: HostPlan
    private let layout: HostLayout
    private let report: SoakReport
    private let network: HostNetwork
    private let folder: TemporaryFolder
    /// The file with the events and with the logs of all processes.
    private let logFile: FileHandle
    /// The process of each machine that has one.
    private var processes: [Int: HostProcess] = [:]
    private var startedEver = 0
    private var history = JournalHistory()
    /// The answered updates since the start of the wave.
    private var recentUpdates: [JournalAnswer] = []
    private var faultsLeft: Int
    /// The recoveries of the whole soak so far, which ``finish()`` gives back to the report.
    private var recoveries: HostRecoveries

    private static let cluster = "soak"
    /// The time after which a cluster is stuck. It exceeds `callTimeout`, so a call that hangs counts as a slow recovery.
    private static let recoveryTimeout = Duration.seconds(40)
    /// The time between SIGTERM and SIGKILL, as a supervisor has one.
    private static let grace = Duration.seconds(1)
    /// The shortest time without an answered update that counts as an outage, in nanoseconds.
    private static let outageMin: UInt64 = 250_000_000

    init(_ setup: Setup, seed: UInt64, reportingTo report: SoakReport) throws {
        self.setup = setup
        self.report = report
        recoveries = report.recoveries ?? HostRecoveries()
        faultsLeft = min(Self.faultsMax, (setup.faults ?? .max) - recoveries.faults.count)
        plan = HostPlan(hosts: setup.hosts, kinds: setup.kinds, seed: seed)
        layout = plan.layout
        network = try HostNetwork(machines: layout.machines)
        folder = try TemporaryFolder()
        let path = "\(folder.path)/soak.log"
        try Data().write(to: URL(fileURLWithPath: path))
        logFile = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
        // The members must not inherit the file.
        _ = fcntl(logFile.fileDescriptor, F_SETFD, FD_CLOEXEC)
    }

    deinit {
        for process in processes.values { process.child.kill() }
        for process in processes.values { process.child.waitForExit() }
    }

    func start() throws {
        let survivor = layout.survivor.map { ", and \(layout.name(of: $0)) is never ended" } ?? ""
        tell("The seeds are \(layout.names(of: layout.seeds))\(survivor).")
        // A directory is a voter from the time at which its node first takes part, so all begin together.
        try recover(starting: layout.machines)
    }

    func playRound() throws {
        let wave = plan.nextWave(limit: faultsLeft)
        faultsLeft -= wave.faults.count
        recoveries.faults += wave.faults
        report[.faults] += UInt64(wave.faults.count)
        try play(wave)
        try measure(from: recover(starting: wave.starts))
    }

    var isSpent: Bool { faultsLeft <= 0 }

    func check() throws {
        try recover(starting: layout.hosts.filter { processes[$0] == nil })
        try checkReplicas()
    }

    func finish() {
        report[.acknowledged] += UInt64(history.updates)
        report.recoveries = recoveries
        guard report.violation != nil else { return }
        folder.isKept = true
        report.keptFolder = folder.path
        report.addEvidence(whereabouts())
    }

    // MARK: - Faults

    private func play(_ wave: HostWave) throws {
        tell("A wave of \(wave.faults.map(\.rawValue).joined(separator: ", ")):")
        recentUpdates = recentUpdates.suffix(1)
        var time = 0
        for step in wave.steps {
            try wait(for: .milliseconds(step.time - time))
            time = step.time
            tell("    \(step.event.sentence(layout))")
            try play(step.event)
        }
        try wait(for: .milliseconds(wave.length - time))
    }

    private func play(_ event: HostWave.Event) throws {
        switch event {
        case .kill(let host): end(host, by: SIGKILL)
        case .terminate(let host): end(host, by: SIGTERM)
        case .vanish(let host):
            try network.unplug(host)
            end(host, by: SIGKILL)
        case .stop(let host): processes[host]?.child.stop()
        case .resume(let host): processes[host]?.child.resume()
        case .start(let host): try start(host)
        case .cut(let cut): try network.add(cut)
        case .mend(let cut): try network.remove(cut)
        }
    }

    private func end(_ host: Int, by signal: Int32) {
        processes[host]?.deadline = .now + Self.grace
        processes[host]?.child.signal(signal)
    }

    private func start(_ machine: Int) throws {
        try wait(until: { processes[machine] == nil }, or: "The process of \(layout.name(of: machine)) does not end.")
        let name = layout.name(of: machine)
        func address(of host: Int) -> String { "\(HostNetwork.address(of: host)):7400" }
        startedEver += 1
        let words = MemberArguments.words([
            "cluster": Self.cluster, "name": name, "expecting": "\(layout.hosts.count)", "parent": "\(getpid())",
            "number": "\(startedEver)", "seeds": layout.seeds.map(address).joined(separator: ","),
            "listen": layout.hosts.contains(machine) ? address(of: machine) : "", "data": "\(folder.path)/\(name)",
            "timeout": "\(setup.failureTimeout)",
        ])
        processes[machine] = HostProcess(
            name: name, child: try network.start([JournalProcess.command] + words, on: machine))
    }

    // MARK: - Recovery

    /// Heals the network, starts machines, and waits until every member that runs and every client has an answer.
    ///
    /// - Returns: The time from which all processes ran and could reach each other.
    @discardableResult
    private func recover(starting machines: [Int]) throws -> UInt64 {
        try wait(until: { processes.values.allSatisfy { $0.deadline == nil } }, or: "A killed process does not end.")
        tell("    the network heals" + (machines.isEmpty ? "" : "; started: \(layout.names(of: machines))"))
        try network.heal()
        for process in processes.values { process.child.resume() }
        for machine in machines { try start(machine) }
        let healed = UInt64(lockstep_monotonic_ns())
        var waiting: [Int] { processes.filter { !$0.value.isServed(since: healed) }.map(\.key) }
        if try wait(for: Self.recoveryTimeout, until: { waiting.isEmpty }) { return healed }
        // A wrong answer is worse than a node that waits, so it is reported instead.
        try history.checkOrder()
        recoveries.isStuck = true
        throw ProgramFailure(
            """
            The cluster is stuck: \(layout.names(of: layout.hosts.filter { processes[$0] != nil })) have run and reached \
            each other for \(Self.recoveryTimeout), and no update of \(layout.names(of: waiting)) was answered.
            """)
    }

    /// Records how long a recovery took, and checks the processes for growth.
    private func measure(from healed: UInt64) throws {
        let all = UInt64(lockstep_monotonic_ns()) - healed
        let first = recentUpdates.filter { $0.began > healed }.map(\.ended).min() ?? healed
        let last = recentUpdates.map(\.ended).filter { $0 <= healed }.max() ?? 0
        report[.waves] += 1
        recoveries.allAnswered = max(recoveries.allAnswered, all)
        if first - last >= Self.outageMin {
            report[.outages] += 1
            recoveries.firstAnswers.append(first - healed)
        }
        tell(
            "    the first answer came after \((first - healed).asNanoseconds), and all had one after \(all.asNanoseconds)"
        )
        for process in processes.values {
            if let footprint = Footprint(of: process.child.id) { process.footprints.append(footprint) }
            guard let growth = Footprint.growth(of: process.footprints) else { continue }
            recoveries.growth = growth.union(recoveries.growth ?? growth)
            guard growth.isLeak else { continue }
            throw ProgramFailure(
                "\(process.name) leaks: in \(process.footprints.count) waves it grew by \(growth.text).")
        }
    }

    private func checkReplicas() throws {
        let answered = history
        let members = layout.hosts.compactMap { processes[$0] }
        for member in members { member.child.signal(SIGUSR1) }
        try wait(until: { members.allSatisfy(\.hasReported) }, or: "A member does not report its replica.")
        try history.checkOrder()
        try answered.check(members.map { ($0.name, $0.replica) })
    }

    // MARK: - Waiting

    private func wait(until isSo: () -> Bool, or complaint: String) throws {
        guard try wait(for: Self.recoveryTimeout, until: isSo) else { throw ProgramFailure(complaint) }
    }

    /// Reads the processes' output for a time, or until a condition holds. Returns true if the condition holds.
    @discardableResult
    private func wait(for time: Duration, until isSo: () -> Bool = { false }) throws -> Bool {
        let end = ContinuousClock.now + time
        while !isSo() {
            guard .now < end else { return false }
            ChildProcess.wait(for: processes.values.map(\.child), upTo: min(end - .now, .milliseconds(20)))
            for (machine, process) in processes { try look(at: process, on: machine) }
        }
        return true
    }

    private func look(at process: HostProcess, on machine: Int) throws {
        // The status is read first, so that the output of a process that has ended is complete.
        let status = process.child.status
        if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
        let (answers, lines) = process.read()
        for answer in answers { history.add(answer, to: process.name) }
        recentUpdates += answers.filter { $0.update != nil }
        for line in lines { log("\(process.name): \(line)") }
        if let deadline = process.deadline, .now > deadline { process.child.kill() }
        guard let status else { return }
        let expected: [ProcessStatus] = [.code(0), FleetWorker.excluded, .signal(SIGTERM), .signal(SIGKILL)]
        guard process.deadline != nil, expected.contains(status) else {
            throw ProgramFailure("\(process.name) \(status), which no fault explains.")
        }
        processes[machine] = nil
    }

    // MARK: - Evidence

    private func tell(_ line: String) {
        report.tell(line)
        log(line)
    }

    private func log(_ line: String) {
        // A lost line only makes the evidence shorter, and the verdict does not depend on it.
        try? logFile.write(contentsOf: Data("\(report.seconds.fixed(3)) \(line)\n".utf8))
    }

    /// Returns each node's status, and the end of each process's log.
    private func whereabouts() -> [String] {
        layout.machines.flatMap { machine -> [String] in
            guard let process = processes[machine] else { return ["\(layout.name(of: machine)) does not run."] }
            var status: [String] = []
            if layout.hosts.contains(machine), let command = try? network.start(["status"], on: machine) {
                status = command.lines(until: .now + .seconds(5))
            }
            let state = process.child.status.map { "\($0)" } ?? "runs"
            return ["\(process.name) \(state):"] + (status + process.log).map { "    \($0)" }
        }
    }
}
