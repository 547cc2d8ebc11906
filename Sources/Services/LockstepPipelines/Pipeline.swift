import CLockstep
import Lockstep
import Synchronization

/// A graph of stages, with branches and joins. See <doc:LockstepPipelines>.
///
/// ```swift
/// let review = try Pipeline("review") { (text: Flow<String>) in verdict(words(text), mood(text)) }
/// ```
public struct Pipeline<Input: Codable & Sendable, Output: Codable & Sendable>: Sendable {
    let graph: Graph
    let functions: [StageFunction]

    /// Builds a pipeline from the stages that `body` calls. The closure runs once, and no stage runs for it.
    ///
    /// - Parameters:
    ///   - name: The name by which workers and callers find each other.
    ///   - version: The identity of the stages' code and models, in 1 to 64 bytes. A request runs through one
    ///     version. The default identifies the build of this program.
    ///   - body: The closure that passes the argument through the stages.
    /// - Throws: ``PipelineError`` with ``PipelineError/Code/invalid`` if a name or an option is out of bounds, a stage is used twice,
    ///   or a stage does not lead to the result.
    public init(_ name: String, version: String? = nil, _ body: (Flow<Input>) -> Flow<Output>) throws(PipelineError) {
        let argument = FlowSource(nil, inputs: [])
        var sources = [argument]
        var stages = [Graph.Stage]()
        var functions = [StageFunction]()
        func number(of source: FlowSource) -> Int {
            if let known = sources.firstIndex(where: { $0 === source }) { return known }
            // The graph refuses the argument of another pipeline.
            guard let function = source.function else { return -1 }
            let inputs = source.inputs.map(number)
            stages.append(Graph.Stage(name: function.name, inputs: inputs, options: function.options))
            functions.append(function)
            sources.append(source)
            return sources.count - 1
        }
        let trace = FlowTrace()
        let result = FlowTrace.$current.withValue(trace) { body(Flow(source: argument)) }
        _ = number(of: result.source)
        let unused = trace.sources.withLock { $0 }.last { traced in !sources.contains { $0 === traced } }
        if let stage = unused?.function {
            throw PipelineError(
                .invalid,
                """
                The pipeline "\(name)" does not use the result of the stage "\(stage.name)", so that stage would never run. Pass the \
                result to a later stage.
                """)
        }
        let version = version ?? versionOfBuild
        var graph = try Graph(name: name, version: version, encoding: swiftEncoding, argumentCount: 1, stages: stages)
        graph.releaseTime = Int64(Timestamp.present.nanoseconds)
        self.graph = graph
        self.functions = functions
    }

    /// The name by which workers and callers find each other.
    public var name: String { graph.name }

    /// Runs the stages in this process, one after the other, for one request.
    public func callAsFunction(_ input: Input) async throws -> Output {
        var values = [try Value(encoding: input)]
        for (stage, function) in zip(graph.stages, functions) {
            let results = try await function.run(stage.inputs.map { values[$0] }, stage.inputs.count)
            guard results.count == 1 else {
                throw PipelineError(
                    .stageFailed, "The stage \"\(stage.name)\" has returned \(results.count) results for one request.")
            }
            values += results
        }
        return try values[values.count - 1].decode()
    }
}

/// The default version of a pipeline. A program without a build ID differs from all others.
private let versionOfBuild: String = {
    let build = lockstep_build_id() == 0 ? UInt64.random(in: 1 ... .max) : lockstep_build_id()
    return "build-\(String(build, radix: 16))"
}()

/// The name of the encoding of Swift's values.
let swiftEncoding = "lockstep"
