import Distributed
@_spi(Services) import Lockstep

/// The group whose oldest replica is the dispatcher. Its state is the dispatcher's last report, so every member can show the pipelines.
@Replicated
distributed actor PipelineBoard: GaugeReporting {
    static let group: GroupID = "pipelines.board"

    private var pipelines: [PipelineStatus] = []

    distributed func report(_ pipelines: [PipelineStatus]) { self.pipelines = pipelines }

    @Query
    distributed func statuses() -> [PipelineStatus] { pipelines }

    func gauges() -> [NodeStatus.GaugeTable] {
        func columns(_ prefix: String, _ entries: [(String, String, String)]) -> [NodeStatus.GaugeTable.Column] {
            entries.map { NodeStatus.GaugeTable.Column("lockstep_\(prefix)_\($0)", heading: $1, help: $2) }
        }
        var whole = NodeStatus.GaugeTable(
            "Pipelines", labels: ["pipeline"],
            columns: columns(
                "pipeline",
                [
                    ("rate", "Results/s", "The results in the last second."),
                    ("latency_p50_seconds", "Latency, p50", "The median time of a request in the last second."),
                    (
                        "latency_p95_seconds", "Latency, p95",
                        "The 95th percentile of the time of a request in the last second."
                    ),
                    ("results", "Results", "The results since the present dispatcher has begun."),
                    ("failures", "Failed", "The requests for which a stage has thrown an error."),
                    ("refusals", "Refused", "The requests that were refused because the pipeline was overloaded."),
                    ("timeouts", "Late", "The requests that had no result at their deadline."),
                    ("set_aside", "Set aside", "The requests that were set aside because their workers kept dying."),
                ]))
        // The live page draws a table with these labels as a graph.
        var stages = NodeStatus.GaugeTable(
            "Stages", labels: ["pipeline", "stage", "after"],
            columns: columns(
                "stage",
                [
                    ("rate", "Requests/s", "The requests that the stage has run in the last second."),
                    ("waiting", "Queue", "The requests that wait for a worker."),
                    ("batch_size", "Batch size", "The mean number of requests in a batch in the last second."),
                    ("wait_seconds", "Wait", "The mean time of a request in the queue in the last second."),
                    ("batch_seconds", "Latency", "The mean time of a batch in the last second."),
                    ("active_workers", "Active", "The connected workers that may run at a time."),
                    ("standby_workers", "Standby", "The further connected workers."),
                    ("wanted_workers", "Wanted", "The number of workers that the pool wants."),
                ]))
        for pipeline in pipelines {
            let errors = [.stageFailed, .overloaded, .timedOut, .setAside].map { Double(pipeline.errors[$0] ?? 0) }
            whole.add(
                [pipeline.name],
                values: [
                    pipeline.rate, pipeline.p50 / .seconds(1), pipeline.p95 / .seconds(1), Double(pipeline.results),
                ] + errors)
            for stage in pipeline.stages {
                let times = [stage.wait, stage.batchTime].map { $0 / .seconds(1) }
                let workers = [stage.active, stage.standby, stage.wanted].map { Double($0) }
                stages.add(
                    [pipeline.name, stage.name, stage.after.joined(separator: " ")],
                    values: [stage.rate, Double(stage.waiting), stage.batchSize] + times + workers)
            }
        }
        return [whole, stages]
    }
}
