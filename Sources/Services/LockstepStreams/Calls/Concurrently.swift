/// Returns the outcomes of `body` for all inputs, in their order. A single input needs no further task.
@discardableResult
package nonisolated(nonsending) func concurrently<Input: Sendable, Output: Sendable>(
    _ inputs: [Input], _ body: @escaping @Sendable (Input) async throws -> Output
) async -> [Result<Output, any Error>] {
    @Sendable func outcome(at place: Int) async -> Result<Output, any Error> {
        do { return .success(try await body(inputs[place])) } catch { return .failure(error) }
    }
    guard inputs.count > 1 else { return inputs.isEmpty ? [] : [await outcome(at: 0)] }
    return await withTaskGroup(of: (Int, Result<Output, any Error>).self) { tasks in
        for place in inputs.indices { tasks.addTask { (place, await outcome(at: place)) } }
        var outcomes: [(Int, Result<Output, any Error>)] = []
        for await outcome in tasks { outcomes.append(outcome) }
        return outcomes.sorted { $0.0 < $1.0 }.map(\.1)
    }
}
