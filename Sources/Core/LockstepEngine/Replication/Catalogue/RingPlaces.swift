/// Chooses, for each view, the place of the rings of a group whose messages are read in the memory of their senders. All members
/// choose alike.
///
/// A member that was stopped may read a message when it wakes up, long after the others have gone on without it. So its place is not
/// written again before the member has ended. When no place is left for that, members copy each message and check it before it is
/// read: two more places are for such views, and are written again in turn.
///
/// This is rule 8 of `docs/internals/proof.md`, for messages that are not copied.
package struct RingPlaces: Codable, Sendable {
    /// The number of places for views in which messages are read in place. The places for copied messages come after
    /// them.
    private static let inPlaceCount = 2
    static let copiedCount = 2
    package static let count = inPlaceCount + copiedCount

    /// The place of the present view.
    private(set) var present = 0
    private var previous = 1
    /// For each place that is read in place, the former members that may still read there, by incarnation.
    private var readers: [Set<UInt64>] = Array(repeating: [], count: inPlaceCount)

    /// True if each message is copied in the present view.
    var isCopied: Bool { present >= Self.inPlaceCount }

    /// Chooses the place for a new view.
    ///
    /// - Parameter leftOut: The former members that may still run.
    mutating func enter(leftOut: Set<UInt64>) {
        // A member that had not installed the last view yet reads in the place of the one before.
        for place in [previous, present] where place < Self.inPlaceCount { readers[place].formUnion(leftOut) }
        let next = (0..<Self.count).first { place in
            place != present && (place >= Self.inPlaceCount || readers[place].isEmpty)
        }
        previous = present
        present = next ?? Self.inPlaceCount
    }

    /// Records that a former member has ended, and reads nothing more.
    mutating func noteEnd(of node: UInt64) { for place in readers.indices { readers[place].remove(node) } }

    /// True if messages are copied now, and need not be in the next view.
    var wantsView: Bool { isCopied && readers.contains(where: \.isEmpty) }

    /// The former members that may still read somewhere.
    var waitsFor: Set<UInt64> { readers.reduce([]) { $0.union($1) } }
}
