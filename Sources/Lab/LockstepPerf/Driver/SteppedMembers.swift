import Foundation
import Lockstep
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// The member processes of a measurement, which their parent starts, follows step by step, and always ends.
///
/// A member ends each step with an answer: one line of JSON on its standard output. Either the parent asks for each step,
/// with ``perform(_:onFirst:)``, or the members go through their steps by themselves, and the parent only reads ``answers(_:)``.
final class SteppedMembers {
    /// The answer of most steps.
    typealias Figures = [String: UInt64]

    private struct Member {
        let name: String
        let process: ChildProcess
        /// The answers that the parent has not taken yet, oldest first.
        var answers: [Substring] = []
        /// The last lines that are not answers.
        var log: [String] = []
    }

    /// The number of members of most measurements.
    static let usualCount = 3
    /// The beginning of a line with an answer. No line of a log begins like this.
    private static let mark = "#lockstep-step "
    /// The lines of each member's log that are kept: enough to explain a failure.
    private static let logMax = 64

    /// The names of the members that found the cluster.
    let names: [String]
    private let cluster = "perf-\(getpid())-\(String(UInt16.random(in: 4096...UInt16.max), radix: 16))"
    /// The subcommand of `perf` that a member runs, and its arguments.
    private let command: [String]
    /// The longest time between two answers.
    private let timeout: Duration
    /// The certificates of members that use TLS.
    private let credentials: PerfCredentials?
    /// The network on whose machines the members run; nil for this host.
    private let network: HostNetwork?
    /// The folder with the data directories and the name of the step; nil if the members go through their steps by themselves.
    private let folder: TemporaryFolder?
    private var members: [Member] = []

    private init(
        command: [String], count: Int, timeout: Duration, fabric: PerfFabric, network: HostNetwork?,
        folder: TemporaryFolder?
    ) throws {
        // A durable group with a single voter syncs twice for each update, which no real cluster does.
        let voterCount = folder == nil ? 1 : count
        let seeds =
            try network == nil
            ? fabric.seeds(voterCount) : (0..<voterCount).map { "\(HostNetwork.address(of: $0)):7400" }
        self.command = command + seeds.flatMap { ["--seed", $0] } + ["--fabric", fabric.rawValue]
        self.timeout = timeout
        self.network = network
        self.folder = folder
        names = (0..<count).map(Self.name(of:))
        credentials = fabric == .tls ? try PerfCredentials(cluster, members: names) : nil
    }

    /// Starts members that go through their steps by themselves.
    convenience init(
        running command: String, _ arguments: [String], count: Int, timeout: Duration,
        over fabric: PerfFabric = .sharedMemory
    ) throws {
        try self.init(
            command: [command] + arguments, count: count, timeout: timeout, fabric: fabric, network: nil, folder: nil)
        for _ in 0..<count { try startNext() }
    }

    /// Prepares members that have a folder in `directory`, and wait for the parent to ask for each step.
    ///
    /// Members on a network use TCP, whatever `fabric` says.
    convenience init(
        _ command: String, _ arguments: KeyValuePairs<String, String>, count: Int = usualCount, in directory: String?,
        timeout: Duration, over fabric: PerfFabric = .sharedMemory, on network: HostNetwork? = nil
    ) throws {
        let folder = try TemporaryFolder(in: directory)
        // These steps keep processors and disks busy, and no member may be suspected for that.
        let shared = MemberArguments.words(["failure-timeout": "5000", "folder": folder.path])
        try self.init(
            command: [command] + shared + MemberArguments.words(arguments), count: count, timeout: timeout,
            fabric: network == nil ? fabric : .tcp, network: network, folder: folder)
    }

    deinit { ChildProcess.end(members.map(\.process), grace: .zero) }

    static func name(of member: Int) -> String { "m\(member)" }

    func dataDirectory(of member: Int) -> String { "\(folderPath)/\(names[member])" }

    private var folderPath: String {
        guard let folder else {
            preconditionFailure("members that go through their steps by themselves have no folder")
        }
        return folder.path
    }

    // MARK: - Starting and killing

    /// Starts the members that do not run, and returns the first answer of each.
    @discardableResult
    func startAll() throws -> [Figures] {
        let missing = members.count..<names.count
        for _ in missing { try startNext() }
        return try answers(Figures.self, of: missing)
    }

    func startNext() throws {
        let number = members.count
        let name = Self.name(of: number)
        var words = command
        words += MemberArguments.words([
            "cluster": cluster, "name": name, "expecting": "\(names.count)", "parent": "\(getpid())",
        ])
        if let credentials { words += ["--credentials", "\(credentials.folder)/\(name)"] }
        let process =
            if let network {
                try network.start(words + ["--host", HostNetwork.address(of: number)], on: number)
            } else {
                try ChildProcess("/proc/self/exe", words)
            }
        members.append(Member(name: name, process: process))
    }

    /// Kills the members that were started last, at the same moment.
    func killLast(_ count: Int = 1) {
        let victims = members.suffix(count).map(\.process)
        members.removeLast(count)
        for victim in victims { victim.stop() }
        for victim in victims { victim.kill() }
        for victim in victims { victim.waitForExit() }
    }

    /// Kills the member that was started first. The numbers of the other members go down by one.
    func killFirst() {
        let victim = members.removeFirst().process
        victim.kill()
        victim.waitForExit()
    }

    // MARK: - Steps

    /// Lets members perform a step at the same time, and returns the answer of each.
    @discardableResult
    func perform(_ step: some RawRepresentable<String>, onFirst count: Int? = nil) throws -> [Figures] {
        try perform(step, on: members.indices.prefix(count ?? .max))
    }

    func perform(_ step: some RawRepresentable<String>, on chosen: Range<Int>) throws -> [Figures] {
        try step.rawValue.write(toFile: "\(folderPath)/step", atomically: false, encoding: .utf8)
        for member in members[chosen] { member.process.signal(SIGUSR1) }
        return try answers(Figures.self, of: chosen)
    }

    /// Waits for the next answer of every member.
    func answers<Answer: Decodable>(_ type: Answer.Type) throws -> [Answer] { try answers(type, of: members.indices) }

    /// Waits for the next answer of each chosen member.
    func answers<Answer: Decodable>(_ type: Answer.Type, of chosen: Range<Int>) throws -> [Answer] {
        try chosen.map { member in
            try wait(for: member, toWrite: "its answer") { !$0.answers.isEmpty }
            return try JSONDecoder().decode(type, from: Data(members[member].answers.removeFirst().utf8))
        }
    }

    /// Waits for the next answer of one member.
    func figures(of member: Int) throws -> Figures { try answers(Figures.self, of: member..<member + 1)[0] }

    /// Waits for a line of a member's log that contains a text, and returns the line's `name=value` words.
    func logFields(of member: Int, in text: String) throws -> MessageFields {
        var line: String?
        try wait(for: member, toWrite: "\"\(text)\"") { member in
            line = member.log.last { $0.contains(text) }
            return line != nil
        }
        return MessageFields(line?.split(separator: " ") ?? [])
    }

    /// Returns an error that ends with the state and the log of every member.
    func failure(_ sentence: String) -> ProgramFailure {
        let lines = members.flatMap { member in
            ["\(member.name) \(member.process.status?.description ?? "runs")"] + member.log.map { "    \($0)" }
        }
        return ProgramFailure(([sentence] + lines).joined(separator: "\n    "))
    }

    // MARK: - Waiting

    private func wait(for member: Int, toWrite subject: String, until hasWritten: (Member) -> Bool) throws {
        let deadline = ContinuousClock.now + timeout
        while !hasWritten(members[member]) {
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            try checkThatAllRun()
            guard .now < deadline else {
                let name = members[member].name
                throw failure(
                    "The member \(name) did not write \(subject) in time. Is this host busy with something else?")
            }
            ChildProcess.wait(for: members.map(\.process), upTo: .milliseconds(100))
            readLines()
        }
    }

    private func readLines() {
        for index in members.indices {
            for line in members[index].process.newLines() {
                if line.hasPrefix(Self.mark) {
                    members[index].answers.append(line.dropFirst(Self.mark.count))
                } else {
                    members[index].log = (members[index].log + [line]).suffix(Self.logMax)
                }
            }
        }
    }

    private func checkThatAllRun() throws {
        guard members.contains(where: \.process.isAtEnd) else { return }
        // Read again: a killed member may be the reason why others, whose end was just seen, have given up.
        readLines()
        let ended = members.filter(\.process.isAtEnd)
        let killed = ended.first { if case .signal = $0.process.waitForExit() { true } else { false } }
        let first = killed ?? ended[0]
        throw failure("The member \(first.name) (process \(first.process.id)) \(first.process.waitForExit()).")
    }

    // MARK: - In a member

    /// Returns the step that the parent has asked for last.
    static func step<Step: RawRepresentable<String>>(in folder: String) throws -> Step {
        let name = try String(contentsOfFile: "\(folder)/step", encoding: .utf8)
        guard let step = Step(rawValue: name) else { throw ProgramFailure("There is no step \"\(name)\".") }
        return step
    }

    /// Ends a step with named figures.
    static func say(_ figures: Figures) throws { try say(answer: figures) }

    /// Ends a step with an answer of any type.
    static func say(answer: some Encodable) throws {
        Terminal.writeLine(mark + String(decoding: try JSONEncoder().encode(answer), as: UTF8.self))
    }
}

extension [SteppedMembers.Figures] {
    /// One figure of each answer; 0 where an answer lacks it.
    subscript(name: String) -> [UInt64] { map { $0[name, default: 0] } }
}
