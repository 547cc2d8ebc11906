/// The answer to a call that has changed nothing, and will succeed when it is made again.
enum Retry: Error, Codable {
    /// The shard needs the caller's copy of a topic.
    case shardIsBehind
    /// The caller's copy of a topic is outdated, or the call has to wait a moment.
    case later
}
