import CLockstep
import LockstepProcessCluster

/// A part of `lockstep-perf durable` that the parent asks of a member.
enum DurableStep: String {
    case pipelineInMemory, pipeline, writeToDisk, callOneByOne, takeSnapshot, makeMissed, hostLarge, callDuringSnapshot

    /// The contents of each update.
    static let payload = (0..<100).map { UInt8($0) }
}

/// Measures the time since its creation.
struct Stopwatch {
    private let start = lockstep_monotonic_ns()

    var nanoseconds: UInt64 { UInt64(lockstep_monotonic_ns() - start) }
    var seconds: Double { Double(nanoseconds) / 1e9 }
}

extension LatencyHistogram {
    /// Times a blocking operation again and again, and at least once.
    init(seconds: Double, of operation: () throws -> Void) rethrows {
        self.init()
        let all = Stopwatch()
        repeat {
            let one = Stopwatch()
            try operation()
            record(one.nanoseconds)
        } while all.seconds < seconds
    }
}
