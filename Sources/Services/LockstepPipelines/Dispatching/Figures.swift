/// The measurements of a stage since the last report.
struct StageFigures {
    fileprivate var (batches, requests, batchTime) = (0, 0, Int64(0))
    fileprivate var (waits, waitTime) = (0, Int64(0))

    mutating func add(batchOf count: Int, nanoseconds: Int64) {
        batches = batches + 1
        requests = requests + count
        batchTime = batchTime + nanoseconds
    }

    mutating func add(wait nanoseconds: Int64) {
        waits = waits + 1
        waitTime = waitTime &+ nanoseconds
    }
}

/// The counts of a pipeline's answers, and its latencies since the last report.
struct PipelineFigures {
    private static let samplesMax = 4096

    fileprivate var (results, reportedResults) = (0, 0)
    fileprivate var errors: [PipelineError.Code: Int] = [:]
    /// The latest latencies, as a ring.
    fileprivate var latencies: [Int64] = []

    mutating func add(latency: Int64) {
        if latencies.count < Self.samplesMax {
            latencies.append(latency)
        } else {
            latencies[results % Self.samplesMax] = latency
        }
        results += 1
    }

    mutating func count(_ code: PipelineError.Code) { errors[code, default: 0] += 1 }
}

extension Route {
    /// Returns the status, and begins the next measurement.
    func takeStatus(seconds: Double) -> PipelineStatus {
        let stages = zip(graph.stages, pools).map { stage, pool in
            let figures = exchange(&pool.figures, with: StageFigures())
            let active = min(pool.size, pool.workers.count)
            let after = graph.stages.indices.filter { stage.inputs.contains(graph.result(of: $0)) }
            return PipelineStatus.Stage(
                name: stage.name, after: after.map { graph.stages[$0].name }, rate: Double(figures.requests) / seconds,
                waiting: pool.waiting, batchSize: Double(figures.requests) / Double(max(1, figures.batches)),
                wait: .nanoseconds(figures.waitTime) / max(1, figures.waits),
                batchTime: .nanoseconds(figures.batchTime) / max(1, figures.batches), active: active,
                standby: pool.workers.count - active, wanted: pool.wanted)
        }
        let latencies = exchange(&figures.latencies, with: []).sorted()
        func percentile(_ percent: Int) -> Duration {
            .nanoseconds(latencies.isEmpty ? 0 : latencies[latencies.count * percent / 100])
        }
        let added = figures.results - exchange(&figures.reportedResults, with: figures.results)
        return PipelineStatus(
            name: graph.name, stages: stages, rate: Double(added) / seconds, p50: percentile(50), p95: percentile(95),
            results: figures.results, errors: figures.errors)
    }
}
