import CLockstep
import Glibc
import LockstepConsole
import LockstepCoreTesting

/// Processes of one cluster that come and go while all of them make updates, and their parent's account of it.
package final class ProcessCluster {
    /// The members that run and are not due to end.
    package private(set) var members: [MemberProcess] = []
    /// The members whose process is about to end.
    private var ending: [MemberProcess] = []
    /// The members that have ended in a permitted way; their callers' updates still count.
    private var former: [MemberProcess] = []
    /// The client processes, into which no faults are injected.
    private var clients: [MemberProcess] = []
    /// The number of members that ended without an injected fault, in a tolerated way.
    private var unexpectedEnds: UInt64 = 0
    private var startedEver = 0
    private let setup: Setup
    package let name = "processes-\(getpid())-\(String(UInt16.random(in: 4096...UInt16.max), radix: 16))"
    /// The address at which members listen if they use TCP.
    private let host = randomLoopbackHost()
    private static let firstPort = 7400

    /// The most callers that one member can have.
    package static let callersMax = ProgressSheet.callersMax

    package struct Setup {
        /// The number of members in the first view.
        package var members: Int
        /// Each member's number of pollers.
        package var pollers = 1
        /// Tasks of each member that make updates.
        package var callers = 2
        /// The exit statuses tolerated from a member without an injected fault.
        package var tolerated: Set<ProcessStatus> = []
        /// True if members also use locks, barriers, queues and the other coordination primitives.
        package var sharesMore = false
        /// True if callers also have several updates on their way, and make queries.
        package var mixesCalls = false
        /// Processes that are clients of the cluster, with as many callers as a member.
        package var clients = 0
        /// The size of the replicated state besides the account of the callers, in bytes.
        package var stateBytes = 0
        /// True if members reach each other over TCP, as between hosts.
        package var isOverTCP = false
        /// True if one replica of the ledger runs each update before the others.
        package var usesCanary = false
        /// The folder with a data directory for each member, under its name; nil if the ledger is in memory.
        package var dataFolder: TemporaryFolder?
        /// True if a call that fails ends its process, except a new call on a member that leaves.
        package var isStrict = false

        package init(
            members: Int, pollers: Int = 1, callers: Int = 2, tolerated: Set<ProcessStatus> = [],
            sharesMore: Bool = false, mixesCalls: Bool = false, clients: Int = 0, stateBytes: Int = 0,
            isOverTCP: Bool = false, usesCanary: Bool = false, dataFolder: TemporaryFolder? = nil
        ) {
            self.dataFolder = dataFolder
            self.members = members
            self.pollers = pollers
            self.callers = callers
            self.tolerated = tolerated
            self.sharesMore = sharesMore
            self.mixesCalls = mixesCalls
            self.clients = clients
            self.stateBytes = stateBytes
            self.isOverTCP = isOverTCP
            self.usesCanary = usesCanary
        }
    }

    /// The limit on any wait for the process cluster; a longer wait is a failure.
    private static let waitTimeout = Duration.seconds(60)
    /// The time that a member may take to end, once it is told to.
    private static let leaveTime = Duration.seconds(5)

    /// Starts the members of the first view.
    package init(_ setup: Setup) throws {
        self.setup = setup
        for _ in 0..<setup.members { try start() }
        for number in 0..<setup.clients { try startClient("c\(number)") }
    }

    deinit { ChildProcess.end((clients + members + ending).map(\.process), grace: Self.leaveTime) }

    /// Starts one more member.
    package func start() throws {
        try start(startedEver)
        startedEver += 1
    }

    /// Starts each member of the first view that does not run, under its former name.
    package func startMissing() throws {
        for number in 0..<setup.members where !isRunning(Self.name(of: number)) { try start(number) }
    }

    package static func name(of member: Int) -> String { "m\(member)" }

    private func start(_ number: Int) throws {
        let name = Self.name(of: number)
        // A newcomer takes the place of a voter that has ended.
        let taken = Set((members + ending).map(\.address))
        let vacant = number < setup.members ? nil : firstAddresses.first { !taken.contains($0) }
        let address = vacant ?? address(of: number)
        let words = MemberArguments.words([
            "cluster": self.name, "name": name, "expecting": "\(setup.members)", "parent": "\(getpid())",
            "pollers": "\(setup.pollers)", "callers": "\(setup.callers)", "state": "\(setup.stateBytes)",
            "shares": setup.sharesMore ? "1" : "0", "mixed": setup.mixesCalls ? "1" : "0",
            "canary": setup.usesCanary ? "1" : "0", "data": setup.dataFolder.map { "\($0.path)/\(name)" } ?? "",
            "strict": setup.isStrict ? "1" : "0",
            "listen": setup.isOverTCP ? address : "", "seeds": firstAddresses.joined(separator: ","),
        ])
        let process = try ChildProcess("/proc/self/exe", [WorkerProgram.command] + words)
        members.append(
            MemberProcess(
                name: name, address: address, process: process, callers: setup.callers, sharesMore: setup.sharesMore))
    }

    private func address(of member: Int) -> String { "\(host):\(Self.firstPort + member)" }

    private var firstAddresses: [String] { (0..<setup.members).map(address) }

    private func startClient(_ name: String) throws {
        let words = MemberArguments.words([
            "cluster": self.name, "parent": "\(getpid())", "callers": "\(setup.callers)",
            "strict": setup.isStrict ? "1" : "0",
            "seeds": setup.isOverTCP ? firstAddresses.joined(separator: ",") : "",
        ])
        let process = try ChildProcess("/proc/self/exe", [ClientProgram.command] + words)
        clients.append(
            MemberProcess(
                name: name, address: "", process: process, callers: setup.callers, sharesMore: setup.sharesMore))
    }

    // MARK: - Members

    /// The names of ``members`` by rank, as far as they know.
    package var namesByRank: [String] {
        members.sorted { ($0.view?.rank ?? .max) < ($1.view?.rank ?? .max) }.map(\.name)
    }

    /// The names of ``members`` with their processes, as readable text.
    package var processList: String { members.map { "\($0.name) \($0.process.id)" }.joined(separator: ", ") }

    /// Kills members with -9, all at once, and waits until they have ended.
    package func kill(_ names: [String]) throws {
        for process in names.map({ dismiss($0, allowing: [.signal(SIGKILL)]) }) { process.kill() }
        try waitForEnds()
    }

    /// Expects a member to end with one of `ends`, and no longer counts it as running. Returns its process.
    package func dismiss(_ name: String, allowing ends: Set<ProcessStatus>) -> ChildProcess {
        var member = members.remove(at: place(of: name))
        member.allowedEnds = ends
        ending.append(member)
        return member.process
    }

    /// Allows a member to end with `end` until the process cluster has settled again. Returns its process.
    package func doubt(_ name: String, allowing end: ProcessStatus) -> ChildProcess {
        let place = place(of: name)
        members[place].allowedEnds = [end]
        return members[place].process
    }

    /// The number of exclusions that no injected fault explains, whether the member has ended or has joined again.
    package var unexpectedExclusions: UInt64 {
        (members + former).reduce(unexpectedEnds) { $0 + $1.unexpectedReturns }
    }

    package func isRunning(_ name: String) -> Bool { members.contains { $0.name == name } }

    private func place(of name: String) -> Int {
        guard let place = members.firstIndex(where: { $0.name == name }) else {
            preconditionFailure("a member that has something done to it must be one that runs")
        }
        return place
    }

    /// Starts tracking the longest pause that ends after `time`.
    package func watchPauses(endingAfter time: Int64) {
        for index in members.indices { members[index].watchPauses(endingAfter: time) }
    }

    /// The longest pause that a running member saw.
    package var longestPause: UInt64 { members.map(\.longestPause).max() ?? 0 }

    /// Waits for `time` without injecting a fault, and returns the longest pause that a member saw.
    package func longestPause(within time: Duration) throws -> UInt64 {
        watchPauses(endingAfter: lockstep_monotonic_ns())
        try wait(until: .now + time)
        return longestPause
    }

    /// Stops all members for a time, and waits until they are at work again.
    ///
    /// - Throws: `ProgramFailure` if the view has changed, although no member has missed anything.
    package func freeze(for time: Duration) throws {
        let before = members.map { $0.view?.number }
        for member in members { member.process.stop() }
        try wait(until: .now + time)
        for member in members { member.process.resume() }
        let half = UInt64(time / .nanoseconds(2))
        try wait(for: "The first results after all were stopped") { cluster in
            cluster.members.allSatisfy { $0.longestPause >= half }
        }
        // Any suspicion of a member arises within this time.
        try wait(until: .now + .milliseconds(300))
        guard members.map({ $0.view?.number }) == before else {
            throw ProgramFailure("All were stopped, and then the view changed.\(whereabouts)")
        }
    }

    // MARK: - Time

    /// Reads the members' output until a condition holds.
    ///
    /// - Throws: `ProgramFailure` if the wait takes too long, or if a member ends in a way that is not allowed.
    package func wait(for what: String, until isSo: (ProcessCluster) throws -> Bool) throws {
        let deadline = ContinuousClock.now + Self.waitTimeout
        repeat {
            ChildProcess.wait(for: members.map(\.process), upTo: .milliseconds(5))
            try look()
            if .now > deadline { throw ProgramFailure("\(what) took too long.\(whereabouts)") }
        } while try !isSo(self)
    }

    private func look() throws {
        if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
        let ended = Set((members + ending).filter { $0.process.status != nil }.map(\.name))
        // Read afterwards, to include the last output of members that have ended.
        for index in members.indices { members[index].update() }
        for index in ending.indices { ending[index].update() }
        for index in clients.indices { clients[index].update() }
        if let bad = clients.first(where: { $0.process.status.map { $0 != .code(0) } ?? false }) {
            throw ProgramFailure("The client \(bad.name) should not have ended so.\(whereabouts)")
        }
        guard !ended.isEmpty else { return }
        let dead = (members + ending).filter { ended.contains($0.name) }
        let unexpected = dead.filter { !$0.allowedEnds.contains($0.process.waitForExit()) }
        if let bad = unexpected.first(where: { !setup.tolerated.contains($0.process.waitForExit()) }) {
            throw ProgramFailure("\(bad.name) should not have ended so.\(whereabouts)")
        }
        unexpectedEnds += UInt64(unexpected.count)
        members.removeAll { ended.contains($0.name) }
        ending.removeAll { ended.contains($0.name) }
        former += dead
    }

    /// Reads the members' output until `end`.
    package func wait(until end: ContinuousClock.Instant) throws {
        while .now < end {
            ChildProcess.wait(for: members.map(\.process), upTo: end - .now)
            try look()
        }
    }

    /// Waits until all dismissed members have ended.
    package func waitForEnds() throws {
        try wait(for: "The end of \(ending.map(\.name).joined(separator: ", "))") { $0.ending.isEmpty }
    }

    /// Waits until exactly the running members form one view, and get new results in it.
    package func settle() throws {
        for index in members.indices { members[index].demandNewResults() }
        try wait(for: "A view of those that are left, all of them at work,") { $0.isSettled }
        for index in members.indices { members[index].allowedEnds = [] }
    }

    /// Starts missing members again, as a supervisor would, until all of the first view get results in one view.
    package func restore() throws {
        try wait(for: "The return of all members to their work") { cluster in
            try cluster.startMissing()
            return cluster.isSettled
        }
    }

    private var isSettled: Bool {
        let views = Set(members.map { $0.view?.number })
        return views.count == 1 && members.allSatisfy { $0.view?.members == UInt64(members.count) && $0.isAtWork }
    }

    private var whereabouts: String { (members + ending + clients).map(\.whereabouts).joined() }

    // MARK: - The end

    /// Stops all callers, and compares their results with the replicas' state.
    package func conclude() throws -> RunVerdict {
        for client in clients { client.process.signal(SIGUSR1) }
        try wait(for: "The end of the clients") { cluster in cluster.clients.allSatisfy { $0.process.status != nil } }
        for member in members { member.process.signal(SIGUSR1) }
        try wait(for: "The account of the members") { cluster in cluster.members.allSatisfy(\.hasEnded) }
        if setup.mixesCalls {
            do {
                try wait(for: "What updates have left to be done") { $0.effects.missing(of: $0.acknowledged).isEmpty }
            } catch let failure as ProgramFailure {
                let missing = effects.missing(of: acknowledged).prefix(3).map {
                    "\($0.sequence) of process \($0.caller >> 8)"
                }
                throw ProgramFailure(
                    "\(failure)\n    Not done, among others, for update \(missing.joined(separator: ", ")).")
            }
        }
        var history = CoordinationHistory()
        for member in members { history.add(member.history, process: member.process.id, isOut: false) }
        for member in former { history.add(member.history, process: member.process.id, isOut: true) }
        return RunVerdict(
            members.map(\.replica), acknowledged: acknowledged,
            told: callers.reduce(into: [:]) { told, caller in told.merge(caller.told) { $1 } },
            wrongAnswers: callers.reduce(0) { $0 + $1.wrongAnswers }, effectViolation: effects.violation, history)
    }

    /// The number of updates whose results the callers have so far.
    package var answered: UInt64 { acknowledged.reduce(0) { $0 + $1.sequence } }

    /// The number of updates whose results the slowest caller of each client has so far.
    package var answeredToClients: [UInt64] { clients.map { $0.acknowledged.map(\.sequence).min() ?? 0 } }

    /// All processes that have made updates, also after their end.
    private var callers: [MemberProcess] { members + former + clients }

    private var acknowledged: [(caller: UInt64, sequence: UInt64)] { callers.flatMap(\.acknowledged) }

    private var effects: EffectRecord { callers.reduce(into: EffectRecord()) { $0.add($1.effects) } }
}
