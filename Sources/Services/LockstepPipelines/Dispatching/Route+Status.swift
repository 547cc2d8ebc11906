extension Route {
    /// Returns the status after a measurement of some seconds, and begins the next measurement.
    func takeStatus(seconds: Double) -> PipelineStatus {
        let stages = zip(graph.stages, pools).map { takeStatus(of: $0, $1, seconds: seconds) }
        let (results, latencies) = figures.takeMeasurement()
        func percentile(_ percent: Int) -> Duration {
            .nanoseconds(latencies.isEmpty ? 0 : latencies[latencies.count * percent / 100])
        }
        return PipelineStatus(
            name: graph.name, version: graph.version, stages: stages, rate: Double(results) / seconds,
            p50: percentile(50), p95: percentile(95),
            results: figures.results, errors: figures.errors)
    }

    private func takeStatus(of stage: Graph.Stage, _ pool: Pool, seconds: Double) -> PipelineStatus.Stage {
        let figures = pool.figures
        pool.figures = StageFigures()
        let active = min(pool.size, pool.workers.count)
        let predecessors = graph.stages.indices.filter { stage.inputs.contains(graph.result(of: $0)) }
        return PipelineStatus.Stage(
            name: stage.name,
            after: predecessors.map { graph.stages[$0].name },
            rate: Double(figures.requests) / seconds,
            waiting: pool.waiting,
            batchSize: Double(figures.requests) / Double(max(1, figures.batches)),
            wait: .nanoseconds(figures.waitTime) / max(1, figures.waits),
            batchTime: .nanoseconds(figures.batchTime) / max(1, figures.batches),
            active: active,
            standby: pool.workers.count - active,
            wanted: pool.wanted)
    }
}
