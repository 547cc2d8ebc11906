import Dispatch
import Lockstep

extension Client {
    /// Returns a pipeline for calls, which wait until it has workers.
    public func pipeline<Input, Output>(_ pipeline: Pipeline<Input, Output>) throws -> RemotePipeline<Input, Output> {
        try self.pipeline(pipeline.name)
    }

    /// Returns a pipeline for calls, by its name. The caller needs only the types of the input and the output.
    ///
    /// - Throws: ``PipelineError`` with ``PipelineError/Code/invalid`` if the name is not a valid name.
    public func pipeline<Input, Output>(
        _ name: String, from input: Input.Type = Input.self, to output: Output.Type = Output.self
    ) throws -> RemotePipeline<Input, Output> {
        RemotePipeline(calls: try PendingCalls(Caller(Demand(pipeline: name, encoding: swiftEncoding), self)))
    }

    /// Runs the stages of a pipeline until the task is cancelled. The workers come and go without a view change.
    ///
    /// - Parameters:
    ///   - pipeline: The pipeline. A new version takes the requests as soon as each of its stages has a worker.
    ///   - stages: The names of the stages that this process runs; nil for all.
    ///   - workers: The number of workers for each stage, from 1 to 1024. They share the memory that the stage's closure has captured.
    ///   - host: A name or an address at which other hosts reach this process, on any port. With it, workers fetch large results from
    ///     this process. Without it, large results between two hosts pass through the dispatcher.
    /// - Throws: `CancellationError` at the end; ``PipelineError`` with ``PipelineError/Code/mismatch`` if this version runs with another
    ///   graph; `LockstepError` if the client is closed.
    public func serve<Input, Output>(
        _ pipeline: Pipeline<Input, Output>, stages: [String]? = nil, workers: Int = 1, listeningAt host: String? = nil
    ) async throws {
        let names = pipeline.graph.stages.map(\.name)
        let chosen = stages ?? names
        guard (1...StageOptions.workersMax).contains(workers), !chosen.isEmpty, chosen.allSatisfy(names.contains) else {
            throw PipelineError(
                .invalid,
                "Cannot run \(workers) workers for \(chosen). Run 1 to 1024 workers for some of the stages \(names)."
            )
        }
        try await withThrowingDiscardingTaskGroup { group in
            for (stage, function) in pipeline.functions.enumerated() where chosen.contains(function.name) {
                for _ in 0..<workers {
                    group.addTask {
                        let worker = try await Worker(
                            of: pipeline.graph, stage: stage, self, listeningAt: host.map { NodeAddress($0, port: 0) })
                        try await worker.run(function, inputCount: pipeline.graph.stages[stage].inputs.count)
                    }
                }
            }
        }
    }

    /// Returns the state of all pipelines, which is at most a second old.
    public func pipelineStatus() async throws -> [PipelineStatus] {
        try await group(PipelineBoard.self, PipelineBoard.group).statuses()
    }
}

extension Worker {
    /// Runs batches until the task is cancelled.
    func run(_ function: StageFunction, inputCount: Int) async throws {
        let queue = DispatchQueue(label: "lockstep-worker")
        defer { close() }
        try await withThrowingDiscardingTaskGroup { batches in
            while true {
                let items = try await items(on: queue)
                guard let first = items.first, first.kind != .withdrawn, first.kind != .consumed else { continue }
                batches.addTask { [self] in
                    do {
                        finish(first.request, with: try await function.run(items.map(\.value), inputCount))
                    } catch {
                        // The error of a cancelled stage says nothing about its requests, so another worker runs them.
                        try Task.checkCancellation()
                        fail(first.request, "\(error)")
                    }
                }
                ask()
            }
        }
    }
}
