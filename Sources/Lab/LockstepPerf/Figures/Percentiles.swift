import LockstepConsole
import LockstepProcessCluster

/// The percentiles of measured times, in nanoseconds.
struct Percentiles: Codable, Equatable {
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

    /// The times in a row of a table.
    var text: String {
        "\(briefText)   p99.9 \(p999.asNanoseconds)   max \(max.asNanoseconds)"
    }

    /// The median and the 99th percentile, for the row of a baseline.
    var briefText: String { "p50 \(p50.asNanoseconds)   p99 \(p99.asNanoseconds)" }

    var json: JSONObject { ["p50": p50, "p99": p99, "p999": p999, "max": max] }
}
