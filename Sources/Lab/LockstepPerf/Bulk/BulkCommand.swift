import ArgumentParser
import Lockstep
import LockstepConsole
import LockstepProcessCluster

/// Measures the atomic multicast of large arguments, on one host and between hosts.
struct BulkCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bulk",
        abstract: "Measure updates with large arguments, on one host and beside one copy between two hosts.",
        discussion: """
            Senders fill every byte of their messages, and every replica reads every byte. With --hosts, one message of the largest \
            size also goes to members in network namespaces whose links carry 400 Mbit/s each way. That needs root and iproute2.
            """)

    @Option(parsing: .upToNextOption, help: "The numbers of members on one host.")
    var members = [3]

    @Option(parsing: .upToNextOption, help: "The sizes of the messages, in bytes.")
    var sizes = [10_000, 1_000_000, 100_000_000]

    @Flag(help: "Let half of the members and all members send too, and not only one.")
    var allSenders = false

    @Option(help: "The number of hosts, 2 to 9; 0 to leave them out.")
    var hosts = 8

    @Option(help: "The length of each of three rounds of a measurement.")
    var seconds = 1.0

    @OptionGroup var output: ReportOutput

    func validate() throws {
        try ValidationError.check(seconds: seconds)
        for count in members { try ValidationError.check(count, in: 2...16, named: "--members") }
        for size in sizes { try ValidationError.check(size, in: 8...250_000_000, named: "--sizes") }
        if hosts != 0 { try ValidationError.check(hosts, in: 2...9, named: "--hosts") }
    }

    func run() throws {
        Interruption.watch()
        var report = GoalReport()
        for count in members {
            for size in sizes {
                let name = "\(count) members, \(size) bytes"
                for senders in Set(allSenders ? [1, (count + 1) / 2, count] : [1]).sorted() {
                    let rate = try measure(members: count, size: size, senders: senders)
                    report.add("\(name), \(senders) sending, bytes a second", rate)
                }
            }
        }
        if hosts > 0, let size = sizes.max() { try measureHosts(size: size, into: &report) }
        try output.write(report)
    }

    /// Returns the bytes that every member has read in a second: the median of three rounds, after one that fills the pools.
    private func measure(members count: Int, size: Int, senders: Int) throws -> UInt64 {
        let members = try SteppedMembers(
            BulkMember.name, [:], count: count, in: nil, timeout: PerfLimits.answer + .seconds(seconds))
        try members.startAll()
        var sum: UInt64 = 0
        return try (0..<4).map { _ in
            let sent = try members.perform(BulkStep(.send, size: size, amount: Int(seconds * 1000)), onFirst: senders)
            sum = sent["sum"].reduce(sum, &+)
            try check(members, have: sum)
            let time = UInt64(now()) - sent["start"].reduce(.max, min)
            return UInt64(Double(sent["messages"].reduce(0, +)) * Double(size) * 1e9 / Double(time))
        }.dropFirst().map(\.self).median
    }

    private func check(_ members: SteppedMembers, have sum: UInt64) throws {
        guard try members.perform(BulkStep(.total))["total"].allSatisfy({ $0 == sum }) else {
            throw members.failure("A member has read other bytes than were sent.")
        }
    }

    private func measureHosts(size: Int, into report: inout GoalReport) throws {
        let network = try HostNetwork(machines: Array(0..<hosts))
        try network.limitLinks(toMegabits: 400)
        let members = try SteppedMembers(
            BulkMember.name, [:], count: hosts, in: nil, timeout: PerfLimits.answer, on: network)
        try members.startAll()
        let port = try members.perform(BulkStep(.listen, size: size), on: 1..<2)["port"][0]
        let copy = try members.perform(BulkStep(.copy, size: size, amount: Int(port)), onFirst: 1)["time"][0]
        _ = try members.figures(of: 1)
        let rounds = try (0..<3).flatMap { _ in try members.perform(BulkStep(.sendOne, size: size), onFirst: 1) }
        try check(members, have: rounds["sum"].reduce(0, &+))
        report.add("one copy between two hosts, ns", copy)
        report.add("one message to \(hosts) hosts, ns", rounds["time"].median)
        report.add("the longest small update meanwhile, ns", rounds["longest"].median)
        report.goals.append(Goal("\(hosts) hosts / one copy", rounds["time"].median, to: copy, atMost: 1.5))
    }
}
