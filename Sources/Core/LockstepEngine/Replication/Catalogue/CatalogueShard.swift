/// The shard that orders the updates of the catalogue. Every member of a view has it, under the same numbers.
package enum CatalogueShard {
    package static let group = GroupID("lockstep.catalogue")
    /// The place among the shards of a node's first poller.
    package static let index = 0
    static let id = 0
    static let partition = 0
    package static let ringSize = 1 << 16
}
