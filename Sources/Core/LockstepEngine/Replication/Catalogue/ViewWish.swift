/// The reasons for which groups want another view. `docs/internals/membership.md` has the rules, under "The cost of a return".
struct ViewWish: Equatable {
    static let urgent = ViewWish(isUrgent: true)

    /// True if the view must not wait.
    var isUrgent = false
    /// The members that wait for replicas of groups that serve without them, by incarnation.
    var newReplicas: Set<UInt64> = []
    /// The members that have caught up and wait to become holders of groups that serve without them, by incarnation.
    var newHolders: Set<UInt64> = []

    mutating func add(_ other: ViewWish) {
        isUrgent = isUrgent || other.isUrgent
        newReplicas.formUnion(other.newReplicas)
        newHolders.formUnion(other.newHolders)
    }

    /// Returns true if the view should begin now: it is urgent, or no further group of some waiting member could share it.
    func isDue(in catalogue: CatalogueState) -> Bool {
        if isUrgent || newReplicas.contains(where: { !catalogue.expectsMoreGroups(on: $0) }) { return true }
        return newHolders.contains { !catalogue.isCatchingUp($0) }
    }
}
