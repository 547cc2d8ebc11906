/// Lets the replicas of all groups move to where they belong. The member of the lowest rank does this.
///
/// Each step of a move needs a view. So the steps of all groups wait for a pause in the catalogue's changes, and share one view.
struct Rebalancer {
    private static let pause = Duration.milliseconds(250)
    /// The number of pauses after which a catalogue that keeps changing is balanced all the same.
    private static let pausesMax = 40

    let pollers: Pollers
    let catalogue: CatalogueFeed

    /// Runs until the node is out of its cluster.
    func run() async throws {
        var seen: UInt64 = 0
        while true {
            try await catalogue.first { $0.view.rank == 0 && catalogue.count != seen }
            for _ in 0..<Self.pausesMax where catalogue.count != seen {
                seen = catalogue.count
                try await sleep(for: Self.pause)
            }
            if let (state, view) = catalogue.latest, state.needsBalance(in: view) { pollers.balance() }
        }
    }
}

extension Pollers {
    /// Asks all members to take the next step in balancing the replicas.
    package func balance() { first.run { $0.announce(.balance) } }
}
