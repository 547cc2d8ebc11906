/// A closure that a waiting caller lends to another task, so that the closure can be cancelled without its caller.
///
/// The conformance is unchecked: the closure runs in the caller's isolation, and the caller does nothing until the task has ended.
final class LentClosure<Value>: @unchecked Sendable {
    typealias Body = nonisolated(nonsending) () async throws -> Value

    private var body: Body?
    private var outcome: Result<Value, any Error> = .failure(CancellationError())

    private init(_ body: @escaping Body) { self.body = body }

    /// Runs a closure as a task that begins at once, and waits for its end. The task is cancelled with the caller.
    ///
    /// - Parameter didBegin: Receives the function that cancels the task.
    static func run(
        _ body: Body, in isolation: isolated (any Actor)?, didBegin: (@escaping @Sendable () -> Void) -> Void
    ) async -> Result<Value, any Error> {
        await withoutActuallyEscaping(body) { body in
            let lent = LentClosure(body)
            let task = Task.immediate { await lent.run(in: isolation) }
            didBegin(task.cancel)
            await withTaskCancellationHandler {
                await task.value
            } onCancel: {
                task.cancel()
            }
            return lent.outcome
        }
    }

    private func run(in isolation: isolated (any Actor)?) async {
        // The task may keep this object after its end, and the closure must not outlive the call.
        guard let body = body.take() else { return }
        do {
            outcome = .success(try await body())
        } catch {
            outcome = .failure(error)
        }
    }
}
