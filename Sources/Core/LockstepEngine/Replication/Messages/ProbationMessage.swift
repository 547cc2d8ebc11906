/// A question of a node that wants to join, or a member's answer. An answer repeats the number of its question.
package struct ProbationMessage: Codable, Sendable {
    /// The mesh's number for these messages.
    package static let kind: UInt16 = 12

    package enum Body: Codable, Sendable {
        /// Asks for the terms of a node. `former` is the last incarnation of its process.
        case askTerms(name: String, former: UInt64?)
        case terms(AdmissionTerms)
        /// Asks a member to time its own disk and links.
        case askSpeed
        case speed(NodeSpeed)
        /// Asks how much disk space a node needs, whose groups end with these indices.
        case askSpace(name: String, ends: [String: UInt64])
        /// Nil if the member has no data directory.
        case space(SpaceNeed?)
        /// The node lacks that space, so the members should replace their logs by snapshots. No answer follows.
        case lacksSpace
        case ping([UInt8])
        case echo([UInt8])
    }

    package let number: UInt64
    package let body: Body

    package init(number: UInt64, body: Body) {
        self.number = number
        self.body = body
    }
}

/// The condition under which a member admits a node.
package enum AdmissionTerms: Codable, Sendable {
    /// The member lacks the catalogue, or has yet to install the view without the node's former incarnation.
    case undecided
    case atOnce
    /// The node may be slower than the members by this many nanoseconds at most.
    case probation(margin: Int64)
    case quarantine(ClusterView.Quarantine.Reason, remainingSeconds: Int)
    /// An operator has removed the node while it was kept out.
    case removed
}

/// The disk space that a node needs to return.
package struct SpaceNeed: Codable, Sendable {
    /// The fewest bytes that the node has to receive.
    let transferBytes: Int
    /// The size of the state for which the node needs headroom afterwards; nil if it may return with a disk that is nearly full.
    let stateBytes: Int?
}

/// The mean times of a node's trials, in nanoseconds.
package struct NodeSpeed: Codable, Sendable {
    /// The time of a synced write; nil if the node has no data directory.
    package var sync: Int64?
    /// The time of an echo on the node's slowest link; nil if the node has no link.
    package var echo: Int64?

    package init(sync: Int64? = nil, echo: Int64? = nil) {
        self.sync = sync
        self.echo = echo
    }
}
