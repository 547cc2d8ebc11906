import CLockstep
import DequeModule
import Lockstep
import LockstepProcessCluster

/// One member's part of a measurement of calls. All members go through the same parts at the same time.
struct CallsBench {
    private let setup: CallsSetup
    private let rank: Int
    private let counter: CallCounter.Handle
    private var raw: MulticastBench
    private var ends = CallMarks.shared.ends.makeAsyncIterator()
    /// Calls made so far.
    private var sequence: UInt64
    private var latency = LatencyHistogram()
    private var roundTrip = LatencyHistogram()
    /// The RDMA cost of the awaited calls.
    private var latencyWrites = WriteFigures()
    private var known = Tally()

    /// Hosts the groups.
    init(_ node: Node, _ memory: BenchmarkMemory, _ setup: CallsSetup) async throws {
        self.setup = setup
        rank = memory.rank
        sequence = UInt64(memory.rank) << 48
        raw = try await MulticastBench(node, memory, setup.raw)
        var options = GroupOptions()
        options.poller = 0
        options.usesCanary = setup.usesCanary
        counter = try await node.host("calls", options: options) { CallCounter(actorSystem: $0) }
    }

    /// The first member's measurements, with the latency of raw messages in place of the bare wake.
    var limits: LimitFigures {
        LimitFigures(
            rank: UInt64(rank), wake: raw.limits.latency, latency: Percentiles(latency),
            roundTrip: Percentiles(roundTrip), writes: latencyWrites)
    }

    /// One round of all parts.
    mutating func run(round: Int, _ slices: MulticastPlan.Slices) async throws -> RoundFigures {
        let messages = try await raw.run(round: round, slices.withoutLimits)
        var figures = RoundFigures()
        figures.round = messages.round
        figures.ring = messages.received
        figures.ringNanoseconds = messages.nanoseconds
        try await measureCalls(slices.multicast, &figures)
        let before = (latency, roundTrip, latencyWrites)
        try await measureLatency(slices.latency)
        if setup.members > 1, setup.fabric.isStream {
            roundTrip = try await raw.measureRoundTrip(slices.bareWake, into: roundTrip)
        }
        if round == 0 { (latency, roundTrip, latencyWrites) = before }
        return figures
    }

    // MARK: - Calls

    private mutating func measureCalls(_ length: Int64, _ figures: inout RoundFigures) async throws {
        let start = try await start(marks: setup.callers)
        let writes = raw.writesSoFar
        if rank < setup.callers {
            figures.sent = try await callMany(until: start.nanoseconds + length)
            try await counter.finish()
        }
        let end = await end()
        figures.nanoseconds = UInt64(end.nanoseconds - start.nanoseconds)
        figures.processorNanoseconds = UInt64(end.processorNanoseconds - start.processorNanoseconds)
        figures.writes = raw.writesSoFar - writes
        figures.received = try await newTally()
        figures.state = try await counter.group.stateHash()
    }

    /// Calls until `deadline`, with the configured number of calls in flight.
    private mutating func callMany(until deadline: Int64) async throws -> Tally {
        var tally = Tally()
        var window: Deque<Call<Int>> = []
        while lockstep_monotonic_ns() < deadline {
            // Several calls between two readings of the clock, because a reading takes time too.
            for _ in 0..<max(1, setup.callsAtOnce / 8) {
                let (a, b, c) = CallNumbers.arguments(of: sequence)
                window.append(try await counter.pipeline.add(a, b, c))
                if window.count == setup.callsAtOnce { _ = try await window.removeFirst().value }
                tally.add(Tally(messages: 1, sum: CallNumbers.sum(a, b, c)))
                sequence &+= 1
            }
        }
        while let call = window.popFirst() { _ = try await call.value }
        return tally
    }

    private mutating func measureLatency(_ length: Int64) async throws {
        let start = try await start(marks: 1)
        let writes = raw.writesSoFar
        if rank == 0 {
            try await callOneByOne(until: start.nanoseconds + length)
            try await counter.finish()
        }
        _ = await end()
        latencyWrites = latencyWrites + (raw.writesSoFar - writes)
        _ = try await newTally()
    }

    private mutating func callOneByOne(until deadline: Int64) async throws {
        var now = lockstep_monotonic_ns()
        while now < deadline {
            let start = now
            let (a, b, c) = CallNumbers.arguments(of: sequence)
            _ = try await counter.add(a, b, c)
            now = lockstep_monotonic_ns()
            latency.record(UInt64(now - start))
            sequence &+= 1
        }
    }

    // MARK: - Beginning and end of a part

    private mutating func start(marks: Int) async throws -> Moment {
        CallMarks.shared.begin(marks)
        return try await raw.startPart()
    }

    private mutating func end() async -> Moment {
        await ends.next()
        return CallMarks.shared.end
    }

    /// Returns the tally of the calls that the replica has executed since the previous tally.
    private mutating func newTally() async throws -> Tally {
        let all = try await counter.tally()
        let new = Tally(messages: all[0] - known.messages, sum: all[1] &- known.sum)
        known = Tally(messages: all[0], sum: all[1])
        return new
    }
}

extension MulticastPlan.Slices {
    /// The slices without the parts that measure the limits of the machine.
    fileprivate var withoutLimits: Self {
        var slices = self
        slices.bareRing = 0
        slices.bareWake = 0
        return slices
    }
}
