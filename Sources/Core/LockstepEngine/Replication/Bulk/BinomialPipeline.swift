/// The routes of a message's blocks, on which no node sends or receives much more than one copy of the message.
///
/// The nodes are the corners of a hypercube, with the sender at 0. The sender passes the blocks to its neighbours in turn. From each
/// neighbour a binomial tree reaches all nodes, and no two of these trees share a link (Johnsson and Ho, *Optimum Broadcasting and
/// Personalized Communication in Hypercubes*, 1989). These are the routes of Derecho's RDMC, without its common steps: a node forwards
/// a block as soon as it has it.
///
/// If the number of nodes is no power of two, some corners have two nodes. The first receives for the corner, and the second sends.
struct BinomialPipeline {
    /// The number of nodes, with the sender: two or more.
    let count: Int

    /// The number of dimensions, and so of trees.
    var trees: Int { Int.bitWidth - 1 - count.leadingZeroBitCount }

    /// Returns the nodes to which a node passes the blocks of a tree.
    func successors(of node: Int, in tree: Int) -> [Int] {
        let corners = 1 << trees
        guard node > 0 else { return [1 << tree] }
        if node < corners, node + corners - 1 < count { return [node + corners - 1] }
        let corner = node < corners ? node : node - corners + 1
        guard corner & 1 << tree != 0 else { return [] }
        // The dimensions in the order in which this tree crosses them, after its first.
        let later = (1..<trees).map { 1 << ((tree + $0) % trees) }
        let uncrossed = later.dropFirst(later.lastIndex { corner & $0 != 0 }.map { $0 + 1 } ?? 0)
        return (uncrossed.map { corner | $0 } + [corner ^ 1 << tree]).filter { $0 != 0 }
    }
}
