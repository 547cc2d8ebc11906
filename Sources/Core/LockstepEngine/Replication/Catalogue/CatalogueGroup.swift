/// The group that orders the updates of the catalogue. Every member of a view has it, under the same numbers.
package enum CatalogueGroup {
    package static let group = GroupID("lockstep.catalogue")
    /// The index among the groups of a node's first poller.
    package static let index = 0
    static let number = 0
    static let partition = 0
    package static let ringSize = 1 << 16
}
