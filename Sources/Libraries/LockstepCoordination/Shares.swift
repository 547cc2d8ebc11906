@_spi(Services) import Lockstep

extension Node {
    /// Returns this node's share of some work, anew for each view. Each item belongs to one member; witnesses get none.
    ///
    /// ```swift
    /// for await parts in node.shares(of: Array(0..<64)) { await work.restart(with: parts) }
    /// ```
    ///
    /// Shares are stable: when a member goes, only its items move, and one that joins takes some from each. All members
    /// compute the same shares for one view; but they begin a view at different moments, so that for a moment an item
    /// may be with two of them. Where that matters, take a lock.
    ///
    /// - Parameter items: The items to divide, equal on all members. Their descriptions identify them.
    public func shares<Item: Sendable & CustomStringConvertible>(of items: [Item]) -> AsyncStream<[Item]> {
        let views = views
        return AsyncStream(bufferingPolicy: .bufferingNewest(1024)) { continuation in
            let task = Task {
                for await view in views {
                    let workers = view.members.filter { $0.role != .witness }
                    let names = workers.map(\.name)
                    continuation.yield(
                        items.filter { item in
                            Shares.owner(of: item.description, among: names).map { workers[$0].rank } == view.rank
                        })
                }
                continuation.finish()
            }
            continuation.onTermination = { _ in task.cancel() }
        }
    }
}

/// The assignment of items to members.
///
/// Each member draws a number for each item, and the highest has it: Thaler and Ravishankar, *A Name-Based Mapping Scheme
/// for Rendezvous*, 1996.
enum Shares {
    /// Returns the index of the member that an item belongs to.
    static func owner(of item: String, among members: [String]) -> Int? {
        members.indices.max { draw(item, members[$0]) < draw(item, members[$1]) }
    }

    /// Returns a hash that is equal on all members: FNV-1a, then SplitMix64's mixing to spread similar names.
    private static func draw(_ item: String, _ member: String) -> UInt64 {
        var hash = FNV1a.hash64(Array(item.utf8) + [0] + Array(member.utf8))
        hash = (hash ^ hash >> 30) &* 0xBF58_476D_1CE4_E5B9
        hash = (hash ^ hash >> 27) &* 0x94D0_49BB_1331_11EB
        return hash ^ hash >> 31
    }
}
