import LockstepConsole
import LockstepProcessCluster

/// The results of measuring writes between two members.
struct FabricFigures {
    let setup: WriteSetup
    private let writer: WritesFigures

    /// Combines both members' figures. Throws if one has missed the other's writes.
    init(_ setup: WriteSetup, _ figures: [WritesFigures]) throws {
        self.setup = setup
        guard figures.count == WriteSetup.members, let writer = figures.first(where: { $0.rank == 0 }),
            let reader = figures.first(where: { $0.rank == 1 })
        else { throw ProgramFailure("The members have not reported.") }
        guard writer.writes == reader.writes, writer.writes.messages > 0 else {
            throw ProgramFailure(
                """
                One member has written \(writer.writes.messages.grouped) times with the sum \
                \(writer.writes.sum.hexadecimal), and the other has seen \(reader.writes.messages.grouped) writes with \
                the sum \(reader.writes.sum.hexadecimal): this fabric does not keep its promise. Please report it.
                """
            )
        }
        self.writer = writer
    }

    // MARK: - Figures

    /// The one-way latencies, as half of a round trip: when both members poll, and when both sleep.
    var looking: Percentiles { writer.looking }
    var sleeping: Percentiles { writer.sleeping }

    var bytesPerSecond: Double {
        Double(writer.writes.messages) * Double(setup.bulkSize) * 1e9 / Double(max(1, writer.nanoseconds))
    }

    /// The bandwidth from buffer to buffer; nil on other fabrics than RDMA.
    var blockBytesPerSecond: Double? {
        writer.blocks == 0
            ? nil : Double(writer.blocks) * Double(setup.bulkSize) * 1e9 / Double(writer.blockNanoseconds)
    }

    /// The bandwidth of the best round.
    var peakBytesPerSecond: Double { Double(writer.peak) }

    /// The sender's RDMA requests per large write, including the counters that follow it; nil on other fabrics.
    private var requestsPerWrite: Double? {
        setup.fabric == .verbs ? Double(writer.device.requests) / Double(writer.writes.messages) : nil
    }

    // MARK: - Output

    var report: GoalReport { GoalReport(heading, rows: rows, fields: fields) }

    private var fields: [String: any Encodable] {
        [
            "fabric": setup.fabric.rawValue,
            "size": setup.size,
            "bulkSize": setup.bulkSize,
            "pollers": setup.pollers,
            "seconds": setup.seconds,
            "latencyNanoseconds": looking.json,
            "latencyWrites": looking.count,
            "sleepingLatencyNanoseconds": sleeping.json,
            "sleepingLatencyWrites": sleeping.count,
            "bytesPerSecond": bytesPerSecond,
            "peakBytesPerSecond": peakBytesPerSecond,
            "blockBytesPerSecond": blockBytesPerSecond,
            "writes": writer.writes.messages,
            "requestsPerWrite": requestsPerWrite,
        ]
    }

    private var heading: String {
        "Writes from one member to another: \(setup.size.grouped) bytes back and forth, and \(setup.slots.grouped) of "
            + "\(setup.bulkSize.grouped) bytes on their way\(setup.fabric.note)."
    }

    private var rows: [GoalReport.Table.Row] {
        [
            ("latency", looking.text),
            ("latency, asleep", sleeping.text),
            ("bandwidth", "\(bytesPerSecond.asBytesPerSecond)   best \(peakBytesPerSecond.asBytesPerSecond)"),
        ] + deviceRows
    }

    private var deviceRows: [GoalReport.Table.Row] {
        guard let requests = requestsPerWrite, let blocks = blockBytesPerSecond else { return [] }
        return [
            ("bandwidth, blocks", blocks.asBytesPerSecond),
            ("RDMA", "\(requests.fixed(3)) requests for each large write"),
        ]
    }
}
