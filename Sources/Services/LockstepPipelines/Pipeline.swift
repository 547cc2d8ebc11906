import CLockstep
import Lockstep
import Synchronization

/// A function over a batch of requests.
///
/// ```swift
/// let words = Stage("words", StageOptions(batch: 32)) { (texts: [String]) in texts.map { $0.split(separator: " ").count } }
/// ```
///
/// The function gets one array for each input, and returns one result for each request, in the same order. It may run more than once for
/// a request, and only one result counts. If it throws, the halves of the batch run again until the request that has caused the error
/// is alone.
public struct Stage<Output: Codable & Sendable, each Input: Codable & Sendable>: Sendable {
    fileprivate let function: StageFunction

    /// Creates a stage.
    ///
    /// - Parameters:
    ///   - name: The name on the live page and in errors: 1 to 64 bytes of letters, digits and `. _ -`.
    ///   - options: The size of the batches, and the bounds of the pool.
    ///   - body: The function. With several inputs, the stage is a join.
    public init(
        _ name: String, _ options: StageOptions = StageOptions(),
        _ body: @escaping @Sendable (repeat [each Input]) async throws -> [Output]
    ) {
        function = StageFunction(name: name, options: options) { values, inputCount in
            var input = 0
            func column<Element: Decodable>(of _: Element.Type) throws -> [Element] {
                defer { input += 1 }
                return try stride(from: input, to: values.count, by: inputCount).map { try values[$0].decode() }
            }
            return try await body(repeat column(of: (each Input).self)).map { try Value(encoding: $0) }
        }
    }

    /// Returns the flow of this stage's results, in the closure that builds a ``Pipeline``.
    public func callAsFunction(_ inputs: repeat Flow<each Input>) -> Flow<Output> {
        var sources: [Source] = []
        for input in repeat each inputs { sources.append(input.source) }
        let result = Source(function, inputs: sources)
        Trace.current?.sources.withLock { $0.append(result) }
        return Flow(source: result)
    }
}

/// A ``Stage`` without its types.
struct StageFunction: Sendable {
    let name: String
    let options: StageOptions
    /// Takes the inputs of each request in turn.
    let run: @Sendable ([Value], _ inputCount: Int) async throws -> [Value]
}

/// The values that pass from one stage to others, while a ``Pipeline`` is built.
public struct Flow<Element>: Sendable {
    fileprivate let source: Source
}

/// One use of a stage, or the argument of a pipeline.
private final class Source: Sendable {
    let function: StageFunction?
    let inputs: [Source]

    init(_ function: StageFunction?, inputs: [Source]) {
        self.function = function
        self.inputs = inputs
    }
}

/// The uses of stages in the closure that builds a pipeline.
private final class Trace: Sendable {
    @TaskLocal static var current: Trace?

    let sources = Mutex<[Source]>([])
}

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
    ///   - version: The identity of the stages' code and models, in 1 to 64 bytes. A worker is refused while workers of another version
    ///     run. The default identifies the build of this program.
    ///   - body: The closure that passes the argument through the stages.
    /// - Throws: ``PipelineError`` with ``PipelineError/Code/invalid`` if a name or an option is out of bounds, a stage is used twice,
    ///   or a stage does not lead to the result.
    public init(_ name: String, version: String? = nil, _ body: (Flow<Input>) -> Flow<Output>) throws(PipelineError) {
        let argument = Source(nil, inputs: [])
        var sources = [argument]
        var stages = [Graph.Stage]()
        var functions = [StageFunction]()
        func number(of source: Source) -> Int {
            if let known = sources.firstIndex(where: { $0 === source }) { return known }
            // The graph refuses the argument of another pipeline.
            guard let function = source.function else { return -1 }
            let inputs = source.inputs.map(number)
            stages.append(Graph.Stage(name: function.name, inputs: inputs, options: function.options))
            functions.append(function)
            sources.append(source)
            return sources.count - 1
        }
        let trace = Trace()
        let result = Trace.$current.withValue(trace) { body(Flow(source: argument)) }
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
        graph = try Graph(name: name, version: version, encoding: swiftEncoding, argumentCount: 1, stages: stages)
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
