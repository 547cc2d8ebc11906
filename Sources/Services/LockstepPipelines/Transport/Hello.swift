/// The role with which a client greets the dispatcher.
enum Hello: Sendable, Codable {
    case caller(Demand)
    case worker(Graph, stage: Int, Launched?)
    /// A process that starts and ends workers for some stages.
    case launcher(Graph, stages: [Int], id: UInt64)
}
