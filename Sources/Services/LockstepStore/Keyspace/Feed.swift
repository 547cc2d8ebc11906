import LockstepShards

/// The group that passes the changes of all shards of a namespace to its watches, wherever these run.
@Replicated
distributed actor Feed {
    @Wire
    enum Change: Codable, Sendable {
        case key(KeyChange)
        /// The subscription of a watch has been interrupted.
        case gap(watch: String)
    }

    distributed func note(_ change: KeyChange) { publish(.key(change)) }

    distributed func noteGap(in watch: String) { publish(.gap(watch: watch)) }
}
