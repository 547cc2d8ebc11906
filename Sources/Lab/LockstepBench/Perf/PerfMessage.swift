import Lockstep
import LockstepFleet

/// A message from a member to the parent of a measurement.
enum PerfMessage: MemberMessage {
    case round(RoundFigures)
    case limits(LimitFigures)
    case idle(IdleFigures)
    case transfer(TransferFigures)
    case writes(WritesFigures)

    static let mark = "#lockstep-perf"

    init?(_ kind: Substring, _ fields: inout MessageFields) {
        switch kind {
        case "round": self = .round(RoundFigures(&fields))
        case "limits": self = .limits(LimitFigures(&fields))
        case "idle": self = .idle(IdleFigures(&fields))
        case "transfer": self = .transfer(TransferFigures(&fields))
        case "writes": self = .writes(WritesFigures(&fields))
        default: return nil
        }
    }

    var content: (kind: String, fields: [(String, UInt64)]) {
        switch self {
        case .round(let figures): ("round", figures.fields)
        case .limits(let figures): ("limits", figures.fields)
        case .idle(let figures): ("idle", figures.fields)
        case .transfer(let figures): ("transfer", figures.fields)
        case .writes(let figures): ("writes", figures.fields)
        }
    }

    /// True if more messages of the member follow.
    var isRound: Bool {
        switch self {
        case .round: true
        case .transfer(let figures): figures.left > 0
        case .limits, .idle, .writes: false
        }
    }
}

/// One member's measurements of one round.
struct RoundFigures: Equatable {
    /// The number of the round; 0 for the warm-up.
    var round: UInt64 = 0
    /// Messages of the multicast.
    var sent = Tally()
    var received = Tally()
    var nanoseconds: UInt64 = 0
    var processorNanoseconds: UInt64 = 0
    /// The messages that this member wrote to the bare ring, or read from it.
    var ring = Tally()
    /// The writer's time until all readers had finished; 0 at other members.
    var ringNanoseconds: UInt64 = 0
    /// The hash of the replica's state after the round; 0 where there is none.
    var state: UInt64 = 0
    /// The RDMA operations for the multicast's messages.
    var writes = WriteFigures()
}

/// Counts of a member's RDMA operations; zero on other fabrics.
struct WriteFigures: Equatable {
    var requests: UInt64 = 0
    var doorbells: UInt64 = 0
    var completions: UInt64 = 0

    static func + (first: WriteFigures, second: WriteFigures) -> WriteFigures {
        WriteFigures(
            requests: first.requests + second.requests, doorbells: first.doorbells + second.doorbells,
            completions: first.completions + second.completions)
    }

    static func - (first: WriteFigures, second: WriteFigures) -> WriteFigures {
        WriteFigures(
            requests: first.requests - second.requests, doorbells: first.doorbells - second.doorbells,
            completions: first.completions - second.completions)
    }
}

extension WriteFigures {
    /// Reads the counts of a node's RDMA operations since it joined.
    init(of node: Node) {
        guard let counts = node.membership.rdmaCounts else { return }
        requests = UInt64(counts.requests)
        doorbells = UInt64(counts.doorbells)
        completions = UInt64(counts.completions)
    }
}

/// Messages, and the sum of their bytes.
struct Tally: Equatable {
    var messages: UInt64 = 0
    var sum: UInt64 = 0

    mutating func add(_ other: Tally) {
        messages += other.messages
        sum &+= other.sum
    }
}

/// The bare wake and the latency, which only the first member measures, and each member's cost for them.
struct LimitFigures: Equatable {
    var rank: UInt64 = 0
    var wake = Percentiles()
    var latency = Percentiles()
    /// The times of a plain request and answer; empty unless calls are measured over TCP.
    var roundTrip = Percentiles()
    /// The number of view changes; 0 unless a member was suspected.
    var viewChanges: UInt64 = 0
    /// This member's RDMA operations for the awaited messages.
    var writes = WriteFigures()
}

/// The percentiles of measured times, in nanoseconds.
struct Percentiles: Equatable {
    var count: UInt64 = 0
    var p50: UInt64 = 0
    var p99: UInt64 = 0
    var p999: UInt64 = 0
    var max: UInt64 = 0
}

extension Percentiles {
    init(_ histogram: LatencyHistogram) {
        count = histogram.count
        p50 = histogram.percentile(0.5)
        p99 = histogram.percentile(0.99)
        p999 = histogram.percentile(0.999)
        max = histogram.max
    }
}

/// The resource usage of an idle member.
struct IdleFigures: Equatable {
    var nanoseconds: UInt64 = 0
    var processorNanoseconds: UInt64 = 0
    var residentBytes: UInt64 = 0
    /// The resident bytes that are not mapped from files.
    var ownBytes: UInt64 = 0
}

/// The time that a newcomer waited for its state.
struct TransferFigures: Equatable {
    var nanoseconds: UInt64 = 0
    /// The time that it took, right before, to fill the same amount of unused memory.
    var memoryNanoseconds: UInt64 = 0
    /// The number of remaining trials.
    var left: UInt64 = 0
}
