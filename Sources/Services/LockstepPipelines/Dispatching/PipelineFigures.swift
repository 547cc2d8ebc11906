/// The counts of a pipeline's answers, and its latencies since the last report.
struct PipelineFigures {
    /// The most latencies of one report. The dispatcher sorts them every second, on the thread that routes the requests.
    private static let samplesMax = 4096

    /// The number of results since the dispatcher has begun.
    private(set) var results = 0
    /// The number of errors since the dispatcher has begun, by their codes.
    private(set) var errors: [PipelineError.Code: Int] = [:]
    private var resultsAtLastReport = 0
    /// The latest latencies in nanoseconds, as a ring.
    private var latencies: [Int64] = []

    mutating func add(latency: Int64) {
        if latencies.count < Self.samplesMax {
            latencies.append(latency)
        } else {
            latencies[results % Self.samplesMax] = latency
        }
        results += 1
    }

    mutating func count(_ code: PipelineError.Code) { errors[code, default: 0] += 1 }

    /// Returns the number of results since the last call, and their latencies in ascending order.
    mutating func takeMeasurement() -> (results: Int, latencies: [Int64]) {
        let measurement = (results: results - resultsAtLastReport, latencies: latencies.sorted())
        resultsAtLastReport = results
        latencies = []
        return measurement
    }
}
