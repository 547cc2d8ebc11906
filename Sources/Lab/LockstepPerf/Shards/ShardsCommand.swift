import ArgumentParser
import LockstepConsole
import LockstepProcessCluster

/// Measures calls by key, batches, calls between groups, resizing and joining.
struct ShardsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "shards", abstract: "Measure calls by key, batches, calls between groups, a resize and a join.",
        discussion: """
            Starts 3 members with 16 shards and the groups to compare them with, then 12 members with 16 shards, and then 8 members \
            with 1,024 shards, which a ninth joins. All members call at once, except between groups and during the resize. The exit \
            code is 0 if the accounts have the total of all deposits, even if goals are missed.
            """)

    @Option(help: "The length of each of three rounds of a measurement.")
    var seconds = 1.0

    @Flag(help: "Leave out the clusters of 12 and of 9 members.")
    var threeMembers = false

    @Option(help: "A directory on the disk to measure. Without it, $TMPDIR or /var/tmp.")
    var directory: String?

    @OptionGroup var output: ReportOutput

    func validate() throws { try ValidationError.check(seconds: seconds) }

    /// The calls of all members in a second, and their processor time for one call.
    private typealias Rate = (perSecond: UInt64, processor: UInt64)

    func run() throws {
        Interruption.watch()
        var report = GoalReport()
        let three = try start(3, shards: 16, compares: true)
        func rate(_ step: ShardsStep, of members: SteppedMembers = three, onFirst count: Int? = nil, as name: String)
            throws -> Rate
        {
            let rate = try measure(step, members, onFirst: count)
            report.add("\(name), calls a second", rate.perSecond)
            if count == nil { report.add("\(name), processor ns a call", rate.processor) }
            return rate
        }
        let typed = try rate(.typed, as: "typed, pipelined")
        let batched = try rate(.batched, as: "typed, in batches")
        let unsharded = try rate(.unsharded, as: "one group")
        let keyed = try rate(.keyed, as: "by key")
        let transfers = try rate(.transfers, as: "transfers")
        report.goals += [
            Goal("batches / pipelined calls", batched.perSecond, to: typed.perSecond, atLeast: 4),
            Goal("calls by key / calls of one group", keyed.perSecond, to: unsharded.perSecond, atLeast: 0.7),
            Goal("transfers / deposits", transfers.perSecond, to: keyed.perSecond, atLeast: 0.05),
        ]
        _ = try rate(.forwarded, onFirst: 1, as: "between groups, in memory")
        _ = try rate(.durableForwarded, onFirst: 1, as: "between groups, durable")
        let total = try three.perform(ShardsStep.total)["total"]
        let usual = try three.perform(ShardsStep.latency, onFirst: 1)
        let resizing = try three.perform(ShardsStep.latencyInResize, onFirst: 1)
        guard try three.perform(ShardsStep.total)["total"] == total else {
            throw three.failure("The resize has changed the total.")
        }
        report.add("p99 in ns", usual["p99"][0])
        report.add("p99 in ns during a resize", resizing["p99"][0])
        report.add("resize in ns", resizing["time"][0])
        report.goals.append(Goal("p99 during a resize / usual p99", resizing["p99"][0], to: usual["p99"][0], atMost: 2))
        three.killLast(3)
        if !threeMembers {
            let twelve = try rate(.keyed, of: start(12, shards: 16), as: "by key on 12 members")
            let (join, replicas) = try measureJoin()
            report.add("processor ns of a member for a join", join)
            report.add("replicas of the new member", replicas)
            report.goals.append(
                Goal("processor time a call, 12 members / 3", twelve.processor, to: keyed.processor, atMost: 2))
        }
        try output.write(report)
    }

    private func start(_ count: Int, shards: Int, compares: Bool = false) throws -> SteppedMembers {
        let members = try SteppedMembers(
            ShardsMember.name,
            ["shards": "\(shards)", "milliseconds": "\(Int(seconds * 1000) + 1)", "compares": "\(compares)"],
            count: count,
            in: directory, timeout: PerfLimits.answer * 2 + .seconds(seconds))
        try members.startAll()
        return members
    }

    /// Returns the medians of three rounds.
    private func measure(_ step: ShardsStep, _ members: SteppedMembers, onFirst count: Int?) throws -> Rate {
        let before =
            step == .keyed || step == .transfers ? try members.perform(ShardsStep.total, onFirst: 1)["total"][0] : nil
        let rounds = try (0..<3).map { _ in try members.perform(step, onFirst: count) }
        let calls = rounds.map { $0["calls"].reduce(0, +) }
        guard !calls.contains(0) else { throw members.failure("A round has made no call.") }
        if let before,
            try members.perform(ShardsStep.total, onFirst: 1)["total"][0] != before
                + (step == .keyed ? calls.reduce(0, +) : 0)
        {
            throw members.failure("The accounts do not have the total of all deposits.")
        }
        return (
            zip(rounds, calls).map { $1 * 1_000_000_000 / $0["time"].reduce(1, max) }.median,
            zip(rounds, calls).map { $0["processor"].reduce(0, +) / $1 }.median
        )
    }

    /// Returns the median processor time of the old members until the replicas are balanced, and the new member's share of them.
    private func measureJoin() throws -> (processor: UInt64, replicas: UInt64) {
        let members = try start(8, shards: 1024)
        try members.perform(ShardsStep.settle)
        let before = try members.perform(ShardsStep.processor)["processor"]
        try members.startNext()
        _ = try members.figures(of: 8)
        let replicas = try members.perform(ShardsStep.settle, on: 8..<9)["replicas"][0]
        return (zip(try members.perform(ShardsStep.processor)["processor"], before).map(-).median, replicas)
    }
}
