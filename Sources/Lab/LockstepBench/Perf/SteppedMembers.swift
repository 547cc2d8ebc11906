import Foundation
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Member processes with data directories, which their parent leads through the steps of a measurement. It writes the name of a
/// step to a file and sends SIGUSR1, and each member answers with one line of figures.
final class SteppedMembers {
    typealias Figures = [String: UInt64]

    private struct Member {
        let process: ChildProcess
        /// The last lines that no wait has taken.
        var lines: [String] = []
    }

    /// The number of members of most measurements.
    static let usualCount = 3
    /// The first word of the line with a step's figures.
    private static let mark = "#lockstep-step"
    private static let linesMax = 64

    let folder: TemporaryFolder
    /// The names of the members that found the cluster.
    let names: [String]
    private let cluster = "perf-\(getpid())-\(String(UInt16.random(in: 4096...UInt16.max), radix: 16))"
    private let (command, arguments): (String, KeyValuePairs<String, String>)
    /// The time that a step may take.
    private let patience: Duration
    /// The network on whose machines the members run; nil for this host.
    private let network: HostNetwork?
    /// The seed of members that talk by TCP on this host; nil for shared memory.
    private let tcpSeed: String?
    private var members: [Member] = []

    init(
        _ command: String, _ arguments: KeyValuePairs<String, String>, count: Int = usualCount, in directory: String?,
        patience: Duration, on network: HostNetwork? = nil, tcpSeed: String? = nil
    )
        throws
    {
        self.command = command
        self.arguments = arguments
        self.patience = patience
        self.network = network
        self.tcpSeed = tcpSeed
        names = PerfCluster.names(count: count)
        folder = try TemporaryFolder(in: directory)
    }

    deinit { ChildProcess.end(members.map(\.process), grace: .zero) }

    // MARK: - In the parent

    /// Starts the members that do not run, and returns the first figures of each.
    @discardableResult
    func startAll() throws -> [MessageFields] {
        let missing = members.count..<names.count
        for _ in missing { try startNext() }
        return try missing.map { try figures(of: $0) }
    }

    func startNext() throws {
        let words = MemberArguments.words([
            "cluster": cluster, "name": PerfCluster.names(count: members.count + 1)[members.count],
            "expecting": "\(names.count)",
            "parent": "\(getpid())", "failure-timeout": "5000", "folder": folder.path,
        ])
        let fabric = tcpSeed.map { ["--fabric", "tcp", "--seed", $0] } ?? []
        let command = ["perf", command] + words + fabric + MemberArguments.words(arguments)
        let place = MemberArguments.words([
            "fabric": "tcp", "seed": "\(HostNetwork.address(of: 0)):7400",
            "host": HostNetwork.address(of: members.count),
        ])
        members.append(
            Member(
                process: try network?.start(command + place, on: members.count)
                    ?? ChildProcess("/proc/self/exe", command)))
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

    /// Lets members perform a step at the same time, and returns the figures of each.
    @discardableResult
    func perform(_ step: some RawRepresentable<String>, onFirst count: Int? = nil) throws -> [MessageFields] {
        try perform(step, on: members.indices.prefix(count ?? .max))
    }

    func perform(_ step: some RawRepresentable<String>, on chosen: Range<Int>) throws -> [MessageFields] {
        try step.rawValue.write(toFile: "\(folder.path)/step", atomically: false, encoding: .utf8)
        for member in members[chosen] { member.process.signal(SIGUSR1) }
        return try chosen.map { try figures(of: $0) }
    }

    /// Waits for a member's line that contains a text, and returns its `name=value` words.
    func figures(of member: Int, in text: String = SteppedMembers.mark) throws -> MessageFields {
        let deadline = ContinuousClock.now + patience
        while true {
            if let index = members[member].lines.lastIndex(where: { $0.contains(text) }) {
                return MessageFields(members[member].lines.remove(at: index).split(separator: " "))
            }
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            if members.contains(where: \.process.isAtEnd) { throw failure("A member has ended too early.") }
            guard .now < deadline else { throw failure("Member \(member) did not write \"\(text)\" in time.") }
            ChildProcess.wait(for: members.map(\.process), upTo: .milliseconds(100))
            for (index, member) in members.enumerated() {
                members[index].lines = (member.lines + member.process.newLines()).suffix(Self.linesMax)
            }
        }
    }

    func failure(_ sentence: String) -> ProgramFailure {
        let lines = zip(names, members).flatMap { name, member in
            ["\(name) \(member.process.status?.description ?? "runs")"] + member.lines.map { "    \($0)" }
        }
        return ProgramFailure(([sentence] + lines).joined(separator: "\n    "))
    }

    // MARK: - In a member

    /// Returns the step that the parent has asked for last.
    static func step<Step: RawRepresentable<String>>(in folder: String) throws -> Step {
        let name = try String(contentsOfFile: "\(folder)/step", encoding: .utf8)
        guard let step = Step(rawValue: name) else { throw ProgramFailure("There is no step \"\(name)\".") }
        return step
    }

    static func say(_ figures: Figures) { Terminal.writeLine(mark + figures.map { " \($0)=\($1)" }.joined()) }
}

extension [MessageFields] {
    /// The value of one field in each line.
    subscript(name: Substring) -> [UInt64] {
        map { line in
            var line = line
            return line.take(name)
        }
    }
}
