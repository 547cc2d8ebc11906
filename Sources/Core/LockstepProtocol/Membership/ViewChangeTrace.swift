import LockstepFabric

/// One node's record of a view change, for diagnostics: its causes and the duration of each phase.
package struct ViewChangeTrace: Hashable, Sendable {
    /// A phase of a view change. Its time is that of the step in which this node first saw it.
    package enum Phase: String, CaseIterable, Sendable {
        /// This node has seen a reason for the change.
        case began
        /// This node has frozen its groups and published how far they got.
        case wedged
        /// All members that this node hears, a majority, have wedged and promised the same ballot.
        case promised
        /// This node has proposed the next view, or accepted a proposal.
        case proposed
        case decided
        /// This node has installed the next view.
        case installed
        /// Every member has installed the next view, so updates go on.
        case formed
    }

    package struct Mark: Hashable, Sendable {
        package let phase: Phase
        package let time: Int64
    }

    /// One member does not hear another.
    package struct Accusation: Hashable, Sendable {
        package let accuser: MemberRecord
        package let accused: MemberRecord
        /// True if the kernel told the accuser that the other is dead.
        package let isDeath: Bool
    }

    /// The phases that this node saw, in order of time: none twice, and perhaps not all.
    package private(set) var marks: [Mark] = []
    package private(set) var accusations: [Accusation] = []
    /// The last ballot that this node promised, 0 if none.
    package private(set) var ballot: UInt64 = 0
    /// The outcome of the change; nil until it is decided.
    package internal(set) var installation: Installation?

    /// The member that led the change: the owner of the ballot.
    package var leader: MemberRecord? {
        guard ballot > 0, let previous = installation?.previous else { return nil }
        return previous.members[previous.owner(of: ballot)]
    }

    mutating func mark(_ phase: Phase, at time: Int64) {
        guard !marks.contains(where: { $0.phase == phase }) else { return }
        marks.append(Mark(phase: phase, time: time))
    }

    /// Begins a ballot; promises of earlier ballots no longer count.
    mutating func begin(_ ballot: UInt64) {
        guard ballot != self.ballot else { return }
        self.ballot = ballot
        marks.removeAll { $0.phase == .promised }
    }

    mutating func note(_ accusation: Accusation) {
        let known = accusations.firstIndex { $0.accuser == accusation.accuser && $0.accused == accusation.accused }
        // A silent member may be found dead later.
        if let known { accusations[known] = accusation } else { accusations.append(accusation) }
    }
}
