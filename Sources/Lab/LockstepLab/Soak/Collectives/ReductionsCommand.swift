import ArgumentParser
import Glibc
import Lockstep
import LockstepCollectives
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster
import Logging

/// Kills participants during reductions, and checks every result that any of them has got.
struct ReductionsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reductions",
        abstract: "Kill a participant every few reductions, and check that all results have the same bits.",
        discussion: """
            Four members sum floats, from 8 bytes to 1 MB. One of them is killed with -9 at a random moment, and a newcomer takes its \
            place. Every result must be the sum over its listed contributors, in their order, and all participants of a reduction must \
            list the same. The exit code is 1 otherwise.
            """, subcommands: [ReductionsMember.self])

    static let teamSize = 4
    /// The longest time between two kills.
    private static let progressTimeout = Duration.seconds(60)
    /// The longest wait for the last output of a killed member.
    private static let outputTimeout = Duration.seconds(5)

    @Option(help: "How many reductions to make.")
    var count = 1000

    @Flag(help: "Let members reach each other over TCP, as if each was on a host of its own.")
    var tcp = false

    func validate() throws { try ValidationError.check(count, in: 1...1_000_000, named: "--count") }

    /// Returns a participant's input. The sum of such numbers depends on their order.
    static func input(of participant: UInt64, step: Int) -> [Float] {
        var random = SeededRandom(seed: participant &+ UInt64(step))
        let first = Float(random.pick(-999_999...999_999)) / 7
        let increment = Float(random.pick(1...999)) / 13
        return (0..<[2, 5_000, 40_000, 250_000][step % 4]).map { first + Float($0) * increment }
    }

    static func digest(_ values: [Float]) -> UInt64 {
        values.reduce(0) { ($0 ^ UInt64($1.bitPattern)) &* 0x100_0000_01B3 }
    }

    func run() throws {
        Interruption.watch()
        let cluster = "reductions-\(getpid())"
        let seed = tcp ? "\(randomLoopbackHost()):7400" : ""
        var started = 0
        func start() throws -> ChildProcess {
            defer { started += 1 }
            let words = MemberArguments.words([
                "cluster": cluster, "name": "m\(started)", "expecting": "\(Self.teamSize)", "parent": "\(getpid())",
                // Only its silence shows that a member of another host has died.
                "failure-timeout": tcp ? "1000" : "5000", "seed": seed,
            ])
            return try ChildProcess("/proc/self/exe", ["reductions", ReductionsMember.name] + words)
        }
        var members = try (0..<Self.teamSize).map { _ in try start() }
        defer { ChildProcess.end(members, grace: .zero) }
        var checker = ResultChecker()
        var nextKill = 3
        var deadline = ContinuousClock.now + Self.progressTimeout
        while checker.results.count < count {
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            ChildProcess.wait(for: members, upTo: .milliseconds(100))
            for line in members.flatMap({ $0.newLines() }) { checker.note(line) }
            guard !members.contains(where: \.isAtEnd), .now < deadline else {
                throw ProgramFailure(
                    "A member has ended, or the reductions have stopped: \(checker.log.joined(separator: "\n"))")
            }
            guard checker.results.count >= nextKill, checker.latestSize == Self.teamSize else { continue }
            usleep(.random(in: 0...1500))
            // Over TCP the first member is the seed of the newcomers.
            let victim = members.remove(at: .random(in: (tcp ? 1 : 0)..<members.count))
            victim.kill()
            for line in victim.lines(until: .now + Self.outputTimeout) { checker.note(line) }
            members.append(try start())
            nextKill = checker.results.count + 3
            checker.latestSize = 0
            deadline = .now + Self.progressTimeout
        }
        ChildProcess.end(members, grace: .zero)
        try checker.check()
        let losses = checker.results.values.count { $0.contains { $0.count <= Self.teamSize } }
        Terminal.writeLine(
            "\(checker.results.count) reductions with \(started - Self.teamSize) kills have the same, right bits at all participants. "
                + "\(losses) of them have lost a contributor.")
    }

    /// The results that the participants have printed.
    private struct ResultChecker {
        /// For each step the distinct results: a digest, and then the IDs of the contributors.
        var results: [Int: Set<[UInt64]>] = [:]
        /// The number of contributors to the latest step.
        var latestSize = 0
        var log: [String] = []

        mutating func note(_ line: String) {
            let numbers = line.split(separator: " ").compactMap { UInt64($0) }
            guard line.hasPrefix("result "), line.hasSuffix(" ."), numbers.count > 2 else {
                return log = (log + [line]).suffix(20)
            }
            if results[Int(numbers[0])] == nil { latestSize = numbers.count - 2 }
            results[Int(numbers[0]), default: []].insert(Array(numbers.dropFirst()))
        }

        func check() throws {
            for (step, distinct) in results {
                guard let result = distinct.first, distinct.count == 1 else {
                    throw ProgramFailure("The participants of step \(step) have different results: \(distinct).")
                }
                let inputs = result.dropFirst().map { input(of: $0, step: step) }
                guard digest(inputs.dropFirst().reduce(inputs[0]) { zip($0, $1).map(+) }) == result[0] else {
                    throw ProgramFailure("The result of step \(step) is not the sum over its contributors.")
                }
            }
        }
    }
}

/// One participant of `lockstep-lab reductions`.
struct ReductionsMember: AsyncParsableCommand {
    static let name = "member"
    static let configuration = CommandConfiguration(
        commandName: name, abstract: "Be a participant. Started by 'lockstep-lab reductions'.", shouldDisplay: false)

    @Argument(parsing: .captureForPassthrough) var words: [String]

    private func join() async throws -> Node {
        let arguments = MemberArguments(words)
        var configuration = try arguments.configurationOfChild()
        configuration.joinTimeout = .seconds(20)
        configuration.regionBytes = 1 << 26
        configuration.pollers = .count(1)
        configuration.failureTimeout = .milliseconds(try arguments.number("failure-timeout", as: Int.self))
        if let seed = NodeAddress(try arguments.text("seed")) {
            configuration.fabric = .tcp(.plaintext)
            configuration.seeds = [seed]
            configuration.listen = configuration.name == "m0" ? seed : NodeAddress(seed.host, port: 0)
        }
        var logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        logger.logLevel = .error
        return try await Node.join(configuration, logger: logger)
    }

    func run() async throws {
        let team = try await join().team("team", size: ReductionsCommand.teamSize)
        var step = 0
        while true {
            step = try await team.synchronize(step)
            guard team.participants.count == ReductionsCommand.teamSize else {
                try await Task.sleep(for: .milliseconds(2))
                continue
            }
            let sum = try await team.allReduce(ReductionsCommand.input(of: team.me.id, step: step), .sum)
            Terminal.writeLine(
                "result \(step) \(ReductionsCommand.digest(sum.value))\(sum.contributors.map { " \($0.id)" }.joined()) ."
            )
            step += 1
        }
    }
}
