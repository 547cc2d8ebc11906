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
    /// Withdraws a request: by its number from a caller, and by its ticket at a worker.
    case cancel(UInt64)
    /// The numbers of some requests, with one value for each.
    case answers([UInt64])
    /// One piece of a stream, for a ticket or for the number of a request. The last piece reaches the caller as the answer.
    case piece(UInt64, isLast: Bool)
    /// The caller has consumed a further piece of a stream.
    case consumed(UInt64)

    /// A worker can take a batch. Its results say so too.
    case ready
    /// A worker wants no further batch.
    case leave
    /// The values are the inputs of each request in turn. A worker confirms a suspect batch with ``started`` before it runs it.
    /// `plain` has the places of the requests with ``Demand/wantsPlainResults``.
    case batch(isSuspect: Bool, mayKeep: Bool, plain: [UInt64])
    case started(UInt64)
    /// One value for each request of the batch that has a ticket.
    case results(UInt64)
    /// The stage has thrown an error for the batch as a whole.
    case failed(UInt64, PipelineError)
    /// The worker may drop these kept values.
    case release([UInt64])
    /// Asks a result server for kept values, which come back as `results`.
    case fetch([UInt64])

    case orders(LaunchOrders)
}
