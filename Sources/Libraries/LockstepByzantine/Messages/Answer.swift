import Lockstep

/// A party's reply to one request. One signature covers the replies of a whole batch, as the root of a Merkle tree (RFC 6962).
@Wire
package struct Answer: Sendable, Hashable, Codable {
    package let client: [UInt8]
    package let request: Digest
    /// Nil if the request could not be decoded, or its reply could not be encoded.
    package var reply: [UInt8]?
    /// The siblings from the leaf up to the root.
    var path: [Digest]
    package var signed: Signed

    private static func leaf(_ request: Digest, _ reply: [UInt8]?) -> Digest {
        Cryptography.hash([6, reply == nil ? 0 : 1, UInt8(clamping: request.count)] + request, reply ?? [])
    }

    /// The children are hashed in ascending order, so a path needs no directions.
    private static func parent(_ one: Digest, _ other: Digest) -> Digest {
        Cryptography.hash([7], one.lexicographicallyPrecedes(other) ? one + other : other + one)
    }

    /// The root that the reply and its path lead to.
    var root: Digest { path.reduce(Self.leaf(request, reply), Self.parent) }

    /// Returns an answer for each reply. All answers share one signature.
    package static func make(_ replies: [Reply], sign: (Statement) -> Signed) -> [Answer] {
        guard !replies.isEmpty else { return [] }
        let levels = treeLevels(over: replies.map { leaf($0.request, $0.body) })
        let root = levels[levels.count - 1][0]
        let signed = sign(Statement(.result, digest: root))
        return replies.enumerated().map { index, reply in
            Answer(
                client: reply.client, request: reply.request, reply: reply.body,
                path: siblings(ofLeaf: index, in: levels), signed: signed)
        }
    }

    /// Returns the levels of a Merkle tree, from the leaves up to the root. A node without a sibling moves up unchanged.
    private static func treeLevels(over leaves: [Digest]) -> [[Digest]] {
        var levels = [leaves]
        while let level = levels.last, level.count > 1 {
            let parents = stride(from: 0, to: level.count, by: 2).map { left in
                left + 1 < level.count ? parent(level[left], level[left + 1]) : level[left]
            }
            levels.append(parents)
        }
        return levels
    }

    private static func siblings(ofLeaf index: Int, in levels: [[Digest]]) -> [Digest] {
        levels.enumerated().compactMap { height, level in
            let ancestor = index >> height
            let sibling = ancestor.isMultiple(of: 2) ? ancestor + 1 : ancestor - 1
            return sibling < level.count ? level[sibling] : nil
        }
    }
}
