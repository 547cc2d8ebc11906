import CLockstep
@_spi(RawGroups) import Lockstep
import LockstepFabric
import LockstepProcessCluster

/// One member's part of a measurement. All members go through the same parts at the same time.
struct MulticastBench {
    private let node: Node
    private let memory: BenchmarkMemory
    private let setup: MulticastSetup
    private let group: RawGroup<CountingReceiver>
    private var ends: AsyncStream<Void>.Iterator
    /// Messages sent so far.
    private var sequence: UInt64
    private var meeting: Meeting
    private var wake = LatencyHistogram()
    private var latency = LatencyHistogram()
    /// The RDMA cost of the awaited messages.
    private var latencyWrites = WriteFigures()

    /// Hosts the groups.
    init(_ node: Node, _ memory: BenchmarkMemory, _ setup: MulticastSetup) async throws {
        self.node = node
        self.memory = memory
        self.setup = setup
        meeting = Meeting(node, memory)
        let (stream, ended) = AsyncStream.makeStream(of: Void.self)
        ends = stream.makeAsyncIterator()
        var options = GroupOptions()
        options.ringBytes = setup.ringBytes
        // The measurement runs on poller 0.
        options.poller = 0
        options.sends = memory.rank < setup.senders
        let size = setup.size
        group = try await node.hostRaw("perf", order: setup.order == .total ? .total : .senders, options: options) {
            CountingReceiver(messageSize: size, ended: ended)
        }
        try await node.hostIdleGroups(setup.groups - 1)
        sequence = UInt64(memory.rank) << 48
    }

    /// The bare wake and the latency, as measured by the first member.
    var limits: LimitFigures {
        LimitFigures(
            rank: UInt64(memory.rank), wake: Percentiles(wake), latency: Percentiles(latency), writes: latencyWrites)
    }

    /// The counts of this member's RDMA operations so far.
    var writesSoFar: WriteFigures { WriteFigures(of: node) }

    /// One round of all parts.
    mutating func run(round: Int, _ slices: MulticastPlan.Slices) async throws -> RoundFigures {
        var figures = RoundFigures()
        figures.round = UInt64(round)
        if setup.members > 1, slices.bareRing > 0, setup.fabric != .verbs {
            try await measureRing(slices.bareRing, &figures)
        }
        try await measureMulticast(slices.multicast, &figures)
        let before = (wake, latency, latencyWrites)
        if setup.members > 1, slices.bareWake > 0 { try await measureWake(slices.bareWake) }
        try await measureLatency(slices.latency)
        if round == 0 { (wake, latency, latencyWrites) = before }
        return figures
    }

    // MARK: - Limits

    private mutating func measureRing(_ length: Int64, _ figures: inout RoundFigures) async throws {
        let part = try await meeting.meet()
        let memory = memory
        let setup = setup
        let result = try await node.runOnPoller(with: memory) { words, view in
            switch setup.fabric {
            case .sharedMemory:
                words.startTogether(part)
                return BareRing(words, messageSize: setup.size).run(part: part, nanoseconds: length)
            case .tcp, .tls, .verbs:
                return try PlainStream(words, messageSize: setup.size, writerHost: view.members[0].address?.host)
                    .run(part: part, nanoseconds: length)
            }
        }
        figures.ring = result.tally
        figures.ringNanoseconds = memory.rank == 0 ? result.nanoseconds : 0
    }

    private mutating func measureWake(_ length: Int64) async throws {
        let part = try await meeting.meet()
        let memory = memory
        let histogram = wake
        wake = try await node.runOnPoller(with: memory) { words, _ in
            words.startTogether(part)
            return BareWake(words).run(part: part, nanoseconds: length, into: histogram)
        }
    }

    /// Returns a histogram with the times of plain requests and answers added, at the first member.
    mutating func measureRoundTrip(_ length: Int64, into histogram: LatencyHistogram) async throws -> LatencyHistogram {
        let part = try await meeting.meet()
        let size = setup.size
        return try await node.runOnPoller(with: memory) { words, view in
            try PlainRoundTrip(words: words, messageSize: size, host: view.members[0].address?.host)
                .run(part: part, nanoseconds: length, into: histogram)
        }
    }

    // MARK: - The multicast

    private mutating func measureMulticast(_ length: Int64, _ figures: inout RoundFigures) async throws {
        let start = try await start(marks: setup.senders)
        let writes = writesSoFar
        if memory.rank < setup.senders { figures.sent = try await post(until: start.nanoseconds + length) }
        let received = try await end()
        figures.received = received.tally
        figures.nanoseconds = UInt64(received.end.nanoseconds - start.nanoseconds)
        figures.processorNanoseconds = UInt64(received.end.processorNanoseconds - start.processorNanoseconds)
        figures.writes = writesSoFar - writes
    }

    private mutating func post(until deadline: Int64) async throws -> Tally {
        var tally = Tally()
        let (posts, batch) = setup.areSingle ? (setup.batch, 1) : (1, setup.batch)
        while lockstep_monotonic_ns() < deadline {
            for _ in 0..<posts {
                let first = sequence
                let count = try await group.post(upTo: batch, byteCount: setup.size) { index, bytes in
                    tally.sum &+= Payload.fill(&bytes, number: first &+ UInt64(index))
                }
                sequence += UInt64(count)
                tally.messages += UInt64(count)
            }
            // Let the poller send the posted messages.
            await Task.yield()
        }
        try await sendMark()
        return tally
    }

    private mutating func measureLatency(_ length: Int64) async throws {
        let start = try await start(marks: 1)
        let writes = writesSoFar
        if memory.rank == 0 {
            try await sendOneByOne(until: start.nanoseconds + length)
            try await sendMark()
        }
        _ = try await end()
        latencyWrites = latencyWrites + (writesSoFar - writes)
    }

    private mutating func sendOneByOne(until deadline: Int64) async throws {
        var now = lockstep_monotonic_ns()
        while now < deadline {
            let number = sequence
            let start = now
            try await group.send(byteCount: setup.size) { _ = Payload.fill(&$0, number: number) }
            now = lockstep_monotonic_ns()
            latency.record(UInt64(now - start))
            sequence += 1
        }
    }

    private func sendMark() async throws {
        try await group.send(byteCount: setup.markSize) { _ = Payload.fill(&$0, number: 0) }
    }

    // MARK: - Beginning and end of a part

    private mutating func start(marks: Int) async throws -> Moment {
        try await group.read { $0.begin(marks: marks) }
        return try await startPart()
    }

    /// Begins a part of any kind together with the others.
    mutating func startPart() async throws -> Moment {
        let part = try await meeting.meet()
        let memory = memory
        return try await node.runOnPoller(with: memory) { words, _ in
            words.startTogether(part)
            return Moment.now
        }
    }

    /// Waits until everything that was sent in this part has been received.
    private mutating func end() async throws -> (tally: Tally, end: Moment) {
        await ends.next()
        return try await group.read { ($0.tally, $0.end) }
    }
}
