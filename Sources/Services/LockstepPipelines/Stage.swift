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
        var sources: [FlowSource] = []
        for input in repeat each inputs { sources.append(input.source) }
        let result = FlowSource(function, inputs: sources)
        FlowTrace.current?.sources.withLock { $0.append(result) }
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
