import Lockstep

/// A message between the dispatcher and a client, or between two workers. `docs/internals/pipelines.md` has the rules.
@Wire
enum Message: Sendable, Codable {
    case hello(Hello)
    case welcome
    /// The member is not the dispatcher, and names the dispatcher if it knows one.
    case redirect(ChannelAddress?)
    /// The dispatcher will never serve this client.
    case refusal(PipelineError)
    case ping

    /// A request with its number, its nanoseconds until the deadline, and its arguments as values.
    case submit(UInt64, Int64)
    case cancel(UInt64)
    /// The numbers of some requests, with one value for each.
    case answers([UInt64])

    /// A worker waits for its first batch on this connection.
    case ready
    /// The values are the inputs of each request in turn. A worker confirms a suspect batch with ``started`` before it runs it.
    case batch(isSuspect: Bool, mayKeep: Bool)
    case started
    /// One value for each request of the batch.
    case results
    /// The stage has thrown an error for the batch as a whole.
    case failed(PipelineError)
    /// The worker may drop these kept values.
    case release([UInt64])
    /// Asks a result server for kept values, which come back as ``results``.
    case fetch([UInt64])

    case orders([LaunchOrder])
}
