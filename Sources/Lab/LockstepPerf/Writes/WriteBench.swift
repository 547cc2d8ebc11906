import Lockstep
import LockstepProcessCluster

/// One of the two members between which writes are measured. Both go through the same parts at the same time.
struct WriteBench {
    private let node: Node
    private let memory: BenchmarkMemory
    private let setup: WriteSetup
    /// The range of the round-trip write, and the offset of the ring for bulk writes.
    private let place: Range<Int>
    private let ring: Int
    private var meeting: Meeting
    private var looking = LatencyHistogram()
    private var sleeping = LatencyHistogram()
    private var figures = WritesFigures()

    /// Allocates the memory for the writes.
    init(_ node: Node, _ setup: WriteSetup) async throws {
        self.node = node
        self.setup = setup
        memory = try await BenchmarkMemory(node)
        let start = try node.allocate(setup.size)
        place = start..<start + setup.size
        ring = try node.allocate(setup.ringBytes)
        meeting = Meeting(node, memory)
        figures.rank = UInt64(memory.rank)
    }

    /// Runs all parts, and returns this member's results.
    mutating func run() async throws -> WritesFigures {
        for round in 0...setup.rounds {
            let before = (looking, sleeping, figures)
            looking = try await measureLatency(.looking, looking)
            sleeping = try await measureLatency(.sleeping, sleeping)
            try await measureBandwidth()
            try await measureBlocks()
            if round == 0 { (looking, sleeping, figures) = before }
        }
        figures.looking = Percentiles(looking)
        figures.sleeping = Percentiles(sleeping)
        return figures
    }

    private mutating func measureLatency(
        _ waiting: WriteLatency.Waiting, _ histogram: LatencyHistogram
    ) async throws -> LatencyHistogram {
        let part = try await meeting.meet()
        let setup = setup
        let place = place
        return try await node.runOnPoller(with: memory) { words, _ in
            words.startTogether(part)
            return WriteLatency(words, place, waiting)
                .run(part: part, nanoseconds: setup.partNanoseconds, into: histogram)
        }
    }

    private mutating func measureBlocks() async throws {
        let part = try await meeting.meet()
        let result = try await node.runOnPoller(with: memory) { [setup] words, _ in
            try BlockBandwidth(words, setup)?.run(part: part, nanoseconds: setup.partNanoseconds)
        }
        guard let result else { return }
        figures.blocks += result.blocks
        figures.blockNanoseconds += result.nanoseconds
    }

    private mutating func measureBandwidth() async throws {
        let part = try await meeting.meet()
        let setup = setup
        let ring = ring
        let before = WriteFigures(of: node)
        let (tally, nanoseconds) = try await node.runOnPoller(with: memory) { words, _ in
            words.startTogether(part)
            return WriteBandwidth(words, setup, at: ring).run(part: part, nanoseconds: setup.partNanoseconds)
        }
        figures.writes.add(tally)
        figures.nanoseconds += nanoseconds
        figures.peak = max(figures.peak, tally.messages * UInt64(setup.bulkSize) * 1_000_000_000 / max(1, nanoseconds))
        figures.device = figures.device + (WriteFigures(of: node) - before)
    }
}
