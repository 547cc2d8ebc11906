import ArgumentParser
import LockstepByzantine
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster
import LockstepProtocol
import LockstepShards
import LockstepSimulation

/// `lockstep-lab sim`: runs the protocol in the deterministic simulator.
struct SimCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sim",
        abstract: "Check the protocol in a deterministic simulator.",
        discussion: """
            Every seed stands for one scenario: nodes, groups, messages, and what goes wrong. Checkers watch \
            every delivery; in the end everything must be delivered everywhere, and all nodes must rest.

            Without --faults the members stay the same, and links and processors are slow. With it, whole \
            clusters change their views; when the faults have ended, the live nodes must come together.
            With --raw their programs send bytes; with --coordination members and clients use locks, barriers,
            elections and values, and what these are told must be what they promise.
            With --durable disks fail too, and all nodes crash and restart; no result may be taken back.
            With --shards an actor is called by key, resized and rebalanced; its calls must be strictly serializable.
            With --collectives a team exchanges large inputs; each result must be right for its contributors, and the same for all.
            With --recovery the nodes find each other through seeds, and any majority must come back by itself.
            With --quorum faults aim at the holder of a lock, and there must never be two holders or two clusters.
            With --lasting a disk, a link or a process stays slow, and the other members must regain their speed.
            With --byzantine four or more parties agree on requests while some of them lie.

            Exit status: 0 if all seeds pass, 1 if one fails. With --break it is the other way round: 0 if \
            the checkers notice that the rule is gone, 1 if they do not.
            """
    )

    @Option(help: "How many seeds to run.")
    var seeds: UInt64 = 1_000

    @Option(help: "The first seed.")
    var first: UInt64 = 1

    @Option(help: ArgumentHelp("Run this one seed and print what happens, step by step.", valueName: "seed"))
    var replay: UInt64?

    @Option(
        name: .customLong("break"),
        help: ArgumentHelp(
            """
            Take this rule out of the protocol: \(Rules.names.joined(separator: ", ")). With --coordination, make this \
            wrong: \(CoordinationBug.names.joined(separator: ", ")). With --shards: \
            \(ShardBug.allCases.map(\.rawValue).joined(separator: ", ")). With --collectives: \
            \(CollectiveBug.allCases.map(\.rawValue).joined(separator: ", ")). With --byzantine: \
            \(ByzantineBug.allCases.map(\.rawValue).joined(separator: ", ")).
            """, valueName: "rule"
        )
    )
    var brokenRule: String?

    @Flag(help: "Simulate raw groups in such clusters, with all faults unless --faults says which.")
    var raw = false

    @Flag(help: "Simulate what is coordinated in such clusters, with all faults unless --faults says which.")
    var coordination = false

    @Flag(help: "Simulate a durable group in such clusters, with restarts of all nodes and faults of their disks.")
    var durable = false

    @Flag(help: "With --durable, make replicas differ. They must be equal again after the faults.")
    var drift = false

    @Flag(help: "Simulate a sharded actor in such clusters, in memory and durable.")
    var shards = false

    @Flag(help: "Simulate collective operations and their bulk transfers in such clusters.")
    var collectives = false

    @Flag(help: "Simulate hosts with a durable group that found, leave and join clusters without an operator.")
    var recovery = false

    @Flag(help: "Simulate the founding, the membership and coordination together, under faults that aim at a lock.")
    var quorum = false

    @Flag(help: "Simulate faults that last: slow disks, lossy links, dead channels and throttled processes.")
    var lasting = false

    @Flag(help: "Simulate Byzantine agreement, with parties that lie.")
    var byzantine = false

    @Option(
        help: ArgumentHelp(
            """
            Simulate changes of views, with these faults: all, none, or some of \
            \(ClusterFaults.named.map(\.name).joined(separator: ",")). Rules of the membership imply all.
            """, valueName: "list"
        )
    )
    var faults: String?

    @Flag(help: "Print the result as one line of JSON.")
    var json = false

    func validate() throws {
        guard seeds > 0, first.addingReportingOverflow(seeds).overflow == false else {
            throw ValidationError("--seeds must be at least 1, and the last seed below 2^64.")
        }
        guard json == false || replay == nil else {
            throw ValidationError("--replay prints text. Leave out --json.")
        }
        let subjects = [raw, coordination, durable, shards, collectives, recovery, quorum, lasting, byzantine]
        guard subjects.count(where: \.self) <= 1 else {
            throw ValidationError(
                "Choose one of --raw, --coordination, --durable, --shards, --collectives, --recovery, --quorum, --lasting and --byzantine."
            )
        }
        guard durable || !drift else { throw ValidationError("--drift needs --durable.") }
        _ = try subject()
    }

    func run() async throws {
        let subject = try subject()
        let isBroken = if let replay { replayOne(replay, subject) } else { try await runAll(subject) }
        guard isBroken == (brokenRule != nil) else { throw ProgramExit.failure }
    }

    /// The part of the system to simulate.
    private enum Subject {
        case multicast(Rules)
        case cluster(Rules, ClusterFaults)
        case raw(Rules, ClusterFaults)
        case durable(Rules, ClusterFaults)
        case recovery(Rules, ClusterFaults)
        case quorum(Rules)
        case lasting(Rules)
        case coordination(CoordinationBug?, ClusterFaults)
        case shards(ShardBug?, ClusterFaults)
        case collectives(CollectiveBug?, ClusterFaults)
        case byzantine(ByzantineBug?)
    }

    private func subject() throws -> Subject {
        guard !coordination else {
            return .coordination(try injectedBug(of: "coordination"), try clusterFaults() ?? .all)
        }
        guard !shards else { return .shards(try injectedBug(of: "shards"), try clusterFaults() ?? .all) }
        guard !collectives else { return .collectives(try injectedBug(of: "collectives"), try clusterFaults() ?? .all) }
        guard !byzantine else { return .byzantine(try injectedBug(of: "Byzantine agreement")) }
        let rules = try rules()
        guard !raw else { return .raw(rules, try clusterFaults() ?? .all) }
        let isOfQuorum = quorum || !Rules.oneQuorum.isSubset(of: rules)
        if isOfQuorum || lasting || !Rules.slowMembers.isSubset(of: rules) {
            guard faults == nil else { throw ValidationError("The seed chooses these faults. Leave out --faults.") }
            return isOfQuorum ? .quorum(rules) : .lasting(rules)
        }
        if recovery || !Rules.founding.isSubset(of: rules) { return .recovery(rules, try clusterFaults() ?? .all) }
        if durable || !Rules.durability.isSubset(of: rules) { return .durable(rules, try clusterFaults() ?? .all) }
        let isOfCluster = !Rules.membership.isSubset(of: rules)
        guard let faults = try clusterFaults() ?? (isOfCluster ? .all : nil) else { return .multicast(rules) }
        return .cluster(rules, faults)
    }

    private func injectedBug<Bug: RawRepresentable<String> & CaseIterable>(of subject: String) throws -> Bug? {
        guard let brokenRule else { return nil }
        guard let bug = Bug(rawValue: brokenRule) else {
            let names = Bug.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("Nothing of \(subject) can be broken as '\(brokenRule)', only: \(names).")
        }
        return bug
    }

    private func rules() throws -> Rules {
        guard let brokenRule else { return .all }
        guard let rules = Rules.without(brokenRule) else {
            let names = Rules.names.joined(separator: ", ")
            throw ValidationError("There is no rule '\(brokenRule)'. The rules are: \(names).")
        }
        return rules
    }

    /// Returns the faults named on the command line; nil if the option is absent.
    private func clusterFaults() throws -> ClusterFaults? {
        guard let faults else { return nil }
        if faults == "all" { return .all }
        if faults == "none" { return [] }
        return try faults.split(separator: ",").reduce(into: ClusterFaults()) { set, name in
            guard let named = ClusterFaults.named.first(where: { $0.name == name }) else {
                let names = ClusterFaults.named.map(\.name).joined(separator: ", ")
                throw ValidationError("There is no fault '\(name)'. The faults are: \(names).")
            }
            set.insert(named.fault)
        }
    }

    // MARK: - Runs; true if a promise was broken

    private func replayOne(_ seed: UInt64, _ subject: Subject) -> Bool {
        let trace: [String]
        let violation: Violation?
        switch subject {
        case .multicast(let rules):
            let result = Simulation(seed: seed, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .cluster(let rules, let faults):
            let result = ClusterSimulation(seed: seed, faults: faults, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .raw(let rules, let faults):
            let result = ClusterSimulation(rawSeed: seed, faults: faults, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .durable(let rules, let faults):
            let result = DurableSimulation(seed: seed, faults: faults, rules: rules, drifts: drift, isTraced: true)
                .run()
            trace = result.trace
            violation = result.violation
        case .recovery(let rules, let faults):
            let result = RecoverySimulation(seed: seed, faults: faults, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .quorum(let rules):
            let result = QuorumSimulation(seed: seed, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .lasting(let rules):
            let result = LastingSimulation(seed: seed, rules: rules, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .coordination(let bug, let faults):
            let result = CoordinationSimulation(seed: seed, faults: faults, injectedBug: bug, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .shards(let bug, let faults):
            let result = ShardSimulation(seed: seed, faults: faults, injectedBug: bug, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .collectives(let bug, let faults):
            let result = ClusterSimulation(collectiveSeed: seed, faults: faults, injectedBug: bug, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        case .byzantine(let bug):
            let result = ByzantineSimulation(seed: seed, injectedBug: bug, isTraced: true).run()
            trace = result.trace
            violation = result.violation
        }
        for line in trace { print(line) }
        return violation != nil
    }

    private func runAll(_ subject: Subject) async throws -> Bool {
        let progress = ProgressLine()
        let range = first..<first + seeds
        let campaign =
            switch subject {
            case .multicast(let rules): SimulationCampaign(seeds: range, rules: rules)
            case .cluster(let rules, let faults): SimulationCampaign(seeds: range, faults: faults, rules: rules)
            case .raw(let rules, let faults): SimulationCampaign(seeds: range, rawWith: faults, rules: rules)
            case .durable(let rules, let faults):
                SimulationCampaign(seeds: range, durableWith: faults, rules: rules, drifts: drift)
            case .recovery(let rules, let faults): SimulationCampaign(seeds: range, recoveryWith: faults, rules: rules)
            case .coordination(let bug, let faults):
                SimulationCampaign(seeds: range, coordinationWith: faults, injectedBug: bug)
            case .shards(let bug, let faults): SimulationCampaign(seeds: range, shardsWith: faults, injectedBug: bug)
            case .collectives(let bug, let faults):
                SimulationCampaign(seeds: range, collectivesWith: faults, injectedBug: bug)
            case .quorum(let rules): SimulationCampaign(quorumSeeds: range, rules: rules)
            case .lasting(let rules): SimulationCampaign(lastingSeeds: range, rules: rules)
            case .byzantine(let bug): SimulationCampaign(byzantineSeeds: range, injectedBug: bug)
            }
        let summary = await campaign.run { progress.show("\($0) of \(seeds) seeds") }
        progress.clear()
        print(json ? try json(summary).line() : text(summary))
        return summary.failure != nil
    }

    // MARK: - Output

    private func text(_ summary: SimulationCampaign.Summary) -> String {
        guard let failure = summary.failure else {
            let missed = brokenRule.map { ", and no checker noticed that the rule '\($0)' is gone" } ?? ""
            return "\(summary.runCount) seeds pass, with \(summary.deliveryCount) deliveries\(missed)."
        }
        let noticed = brokenRule.map { " The checkers noticed that the rule '\($0)' is gone." } ?? ""
        return """
            Seed \(failure.seed) fails.\(noticed)
            \(failure.violation)
            To see it again: \(replayCommand(failure.seed))
            """
    }

    private func json(_ summary: SimulationCampaign.Summary) -> JSONObject {
        let failure = summary.failure.map { failure in
            [
                "seed": failure.seed, "property": failure.violation.property.rawValue,
                "sentence": failure.violation.sentence, "replay": replayCommand(failure.seed),
            ] as JSONObject
        }
        return [
            "first": first, "seeds": seeds, "run": summary.runCount,
            "broken": brokenRule, "deliveries": summary.deliveryCount,
            "events": summary.eventCount, "failure": failure,
        ]
    }

    private func replayCommand(_ seed: UInt64) -> String {
        let flags = [
            "raw": raw, "coordination": coordination, "durable": durable, "shards": shards, "recovery": recovery,
            "collectives": collectives, "byzantine": byzantine, "drift": drift, "lasting": lasting,
            "quorum": quorum,
        ]
        let given = flags.filter(\.value).keys.sorted().map { " --\($0)" }.joined()
        return "lockstep-lab sim --replay \(seed)\(given)"
            + (faults.map { " --faults \($0)" } ?? "")
            + (brokenRule.map { " --break \($0)" } ?? "")
    }
}
