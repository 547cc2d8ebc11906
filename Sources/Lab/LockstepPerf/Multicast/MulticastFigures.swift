import LockstepConsole

/// The rates and latencies of a multicast, computed from the rounds of all members.
struct MulticastFigures {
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

    /// Combines the members' results. Throws unless every member has received all data sent.
    init(_ setup: MulticastSetup, _ found: PerfFindings<RoundResults>, subjects: RoundCheck.Subjects = .init()) throws {
        self.setup = setup
        let reports = found.results.map(\.rounds)
        let summaries = found.results.map(\.limits)
        guard let first = summaries.first(where: { $0.rank == 0 }), summaries.count == setup.members,
            reports.allSatisfy({ $0.count == MulticastPlan.rounds + 1 })
        else { throw ProgramFailure("The members have not reported every round.") }
        for round in 0...MulticastPlan.rounds {
            try RoundCheck(reports.map { $0[round] }, names: found.names, subjects).check()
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
}

extension MulticastFigures.Round {
    fileprivate init(_ members: [RoundFigures]) {
        messages = members.reduce(0) { $0 + $1.sent.messages }
        nanoseconds = members.map(\.nanoseconds).max() ?? 0
        processorNanoseconds = members.reduce(0) { $0 + $1.processorNanoseconds }
        ringNanoseconds = members.map(\.ringNanoseconds).max() ?? 0
        ringMessages = members.map(\.ring.messages).max() ?? 0
        writes = members.reduce(WriteFigures()) { $0 + $1.writes }
    }
}
