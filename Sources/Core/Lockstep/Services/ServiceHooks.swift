// The narrow forms in which a service gets some tools that the runtime uses everywhere. The tools themselves stay
// `package`, because an SPI would have to be imported in each file of the runtime. See docs/internals/services.md.

/// A value that one thread provides, and that one task awaits. Only the first outcome counts.
@_spi(Services)
public struct Promise<Value: Sendable>: Sendable {
    @usableFromInline let reply = PendingReply(onCancel: .ends)

    /// Creates a promise without an outcome.
    public init() {}

    /// Gives the awaiting task its value.
    public func succeed(_ value: Value) { reply.succeed(value) }

    /// Gives the awaiting task an error.
    public func fail(_ error: any Error) { reply.fail(error) }

    /// Waits for the outcome.
    ///
    /// - Throws: The error that was passed to ``fail(_:)``, or `CancellationError` as soon as the task is cancelled.
    @inlinable
    public nonisolated(nonsending) func value() async throws -> Value { try await reply.value() }
}

/// A named thread that may block, as the threads of Swift's own pool must not.
@_spi(Services)
public struct ServiceThread: Sendable {
    private let thread: BlockingThread

    /// Starts a thread, which goes on if this value is released.
    ///
    /// - Throws: An error if the process may start no more threads.
    public init(name: String, run: @escaping @Sendable () -> Void) throws {
        thread = try BlockingThread(name: name, run: run)
    }

    /// Waits until the thread has ended. On the thread itself, it returns at once.
    public func finish() { thread.finish() }
}

/// Returns a random number from the system, or from the seed in a simulation. An update must use `context.random`.
@_spi(Services)
public func localRandomNumber() -> UInt64 { randomNumber() }

extension GroupOptions {
    /// True if different programs may host the group as if they were one build.
    ///
    /// The runtime takes precautions while the replicas run different builds, which may decode arguments differently.
    /// Set this only for an actor whose arguments all programs decode alike, such as bytes.
    @_spi(Services)
    public var assumesEqualBuilds: Bool {
        get { build == 0 }
        set { build = newValue ? 0 : nil }
    }
}
