import LockstepConsole
import LockstepFleet

/// The results of a multicast measurement, computed from the figures of all members.
struct MulticastReport: PrintableReport {
    let setup: MulticastSetup
    /// The rounds that count.
    fileprivate let rounds: [Round]
    let limits: LimitFigures
    /// The RDMA cost of the awaited messages for the first member, and for all others together.
    let awaitedWrites: (first: WriteFigures, others: WriteFigures)

    /// One round, of all members together.
    fileprivate struct Round {
        var messages: UInt64
        /// The time of the slowest member.
        var nanoseconds: UInt64
        var processorNanoseconds: UInt64
        var ringMessages: UInt64
        var ringNanoseconds: UInt64
        var writes: WriteFigures
    }

    /// Builds the report from each member's messages. Throws unless every member has received all data sent.
    init(
        _ setup: MulticastSetup, _ members: [[PerfMessage]], names: [String]? = nil,
        subjects: RoundCheck.Subjects = .init()
    ) throws {
        self.setup = setup
        let reports = members.map { messages in
            messages.compactMap { if case .round(let figures) = $0 { figures } else { nil } }
        }
        let summaries = members.compactMap { messages in
            if case .limits(let figures) = messages.last { figures } else { nil }
        }
        guard let first = summaries.first(where: { $0.rank == 0 }), summaries.count == setup.members,
            reports.allSatisfy({ $0.count == MulticastPlan.rounds + 1 })
        else { throw ProgramFailure("The members have not reported every round.") }
        let names = names ?? PerfCluster.names(count: setup.members)
        for round in 0...MulticastPlan.rounds {
            try RoundCheck(reports.map { $0[round] }, names: names, subjects).check()
        }
        limits = first
        let others = summaries.filter { $0.rank != 0 }.reduce(WriteFigures()) { $0 + $1.writes }
        awaitedWrites = (first.writes, others)
        rounds = (1...MulticastPlan.rounds).map { round in Round(reports.map { $0[round] }) }
    }

    // MARK: - Figures

    /// Messages that every member received.
    var messages: UInt64 { rounds.reduce(0) { $0 + $1.messages } }

    var messagesPerSecond: Double { rate(messages, rounds.reduce(0) { $0 + $1.nanoseconds }) }

    var bytesPerSecond: Double { messagesPerSecond * Double(setup.size) }

    /// The CPU time per message, summed over all members.
    var cpuNanosecondsPerMessage: Double {
        Double(rounds.reduce(0) { $0 + $1.processorNanoseconds }) / Double(max(1, messages))
    }

    /// The bare ring's message rate; nil with a single member, or without shared memory.
    var bareRingMessagesPerSecond: Double? {
        setup.members > 1 && setup.fabric == .sharedMemory ? rawMessagesPerSecond : nil
    }

    /// The throughput of a plain connection, on fabrics that have no bare ring.
    var plainStreamBytesPerSecond: Double? {
        setup.members > 1 && setup.fabric.isStream ? rawMessagesPerSecond * Double(setup.size) : nil
    }

    /// The multicast's share of the plain stream's bandwidth, counting each byte once for each receiver.
    var plainStreamRatio: Double? {
        plainStreamBytesPerSecond.map { bytesPerSecond * Double(setup.members - 1) / max(1, $0) }
    }

    /// The message rate of the baseline measured in place of the bare ring.
    var rawMessagesPerSecond: Double {
        rate(rounds.reduce(0) { $0 + $1.ringMessages }, rounds.reduce(0) { $0 + $1.ringNanoseconds })
    }

    var bareRingRatio: Double? { bareRingMessagesPerSecond.map { messagesPerSecond / max(1, $0) } }

    var bareWake: Percentiles? { setup.members > 1 ? limits.wake : nil }

    var latency: Percentiles { limits.latency }

    /// Messages a second in each round.
    var roundRates: [Double] { rounds.map { rate($0.messages, $0.nanoseconds) } }

    /// The message rate of the bare ring in each round.
    var roundRingRates: [Double] { rounds.map { rate($0.ringMessages, $0.ringNanoseconds) } }

    /// The RDMA operations of all members for the messages of all rounds.
    var sentWrites: WriteFigures { rounds.reduce(WriteFigures()) { $0 + $1.writes } }

    private func rate(_ count: UInt64, _ nanoseconds: UInt64) -> Double {
        Double(count) * 1e9 / Double(max(1, nanoseconds))
    }

    /// True if the program was built without optimization, so that its figures say little.
    static var isDebugBuild: Bool {
        #if DEBUG
            true
        #else
            false
        #endif
    }
}

extension MulticastReport.Round {
    fileprivate init(_ members: [RoundFigures]) {
        messages = members.reduce(0) { $0 + $1.sent.messages }
        nanoseconds = members.map(\.nanoseconds).max() ?? 0
        processorNanoseconds = members.reduce(0) { $0 + $1.processorNanoseconds }
        ringNanoseconds = members.map(\.ringNanoseconds).max() ?? 0
        ringMessages = members.map(\.ring.messages).max() ?? 0
        writes = members.reduce(WriteFigures()) { $0 + $1.writes }
    }
}

/// Checks that all members have received exactly the messages sent in a round.
struct RoundCheck {
    /// The names of the counts in error messages.
    struct Subjects {
        var messages = "received"
        var ring = "In the bare ring"
        var item = "messages"
    }

    private let members: [RoundFigures]
    private let names: [String]
    private let subjects: Subjects

    init(_ members: [RoundFigures], names: [String], _ subjects: Subjects) {
        self.members = members
        self.names = names
        self.subjects = subjects
    }

    /// Throws an error that names the first member whose figures differ.
    func check() throws {
        var sent = Tally()
        for member in members { sent.add(member.sent) }
        for (number, member) in members.enumerated() {
            try compare(member.received, sent, "The member \(names[number]) \(subjects.messages)", subjects.item)
            try compare(member.ring, members[0].ring, "\(subjects.ring) the member \(names[number]) had", "messages")
            guard member.state == members[0].state else { throw difference(number) }
        }
    }

    private func compare(_ has: Tally, _ expected: Tally, _ subject: String, _ item: String) throws {
        guard has != expected else { return }
        throw ProgramFailure(
            """
            \(subject) \(has.messages.grouped) \(item) with the sum \(has.sum.hexadecimal) in round \
            \(members[0].round), and not \(expected.messages.grouped) with the sum \(expected.sum.hexadecimal).
            """
        )
    }
    private func difference(_ number: Int) -> ProgramFailure {
        ProgramFailure(
            """
            After round \(members[0].round) the replica of the member \(names[number]) had the state \
            \(members[number].state.hexadecimal), and that of \(names[0]) \(members[0].state.hexadecimal).
            """
        )
    }
}
