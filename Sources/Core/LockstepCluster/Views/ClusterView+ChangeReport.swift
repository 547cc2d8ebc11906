import CLockstep
import LockstepProtocol

extension ClusterView {
    /// The report of one view change, as one node saw it: which members were silent, and how long each phase took.
    ///
    /// A node keeps its last reports: ``Membership/changes``. `lockstep status` prints them, and each is a line of the log.
    /// Times and accusations are this node's own; the departed members and the reasons are the same at all members, as in
    /// ``ClusterView/Change``.
    public struct ChangeReport: Sendable, Hashable, Codable {
        /// The number of the view that the change led to.
        public let view: UInt64
        /// The time at which this node first saw a reason for the change, by its own clock.
        public let began: Timestamp
        /// The reports of members that did not hear another member.
        public let accusations: [Accusation]
        /// The members that are new, by name.
        public let joined: [String]
        /// The members that asked to leave.
        public let left: [String]
        /// The members whose process has ended.
        public let failed: [String]
        /// The members that were not heard any more.
        public let silent: [String]
        /// The members that were demoted, because they delayed the others.
        public let slow: [String]
        /// The name of the member that led the change, as far as this node knows.
        public let leader: String?
        /// The ballot in which the change was led, as far as this node knows. A high one means that several members tried
        /// to lead.
        public let ballot: UInt64
        /// The steps that this node saw, in order. A phase that another member went through alone may be missing.
        public let steps: [Step]

        /// One member did not hear another.
        public struct Accusation: Sendable, Hashable, Codable {
            /// The name of the member that reports the silence.
            public let accuser: String
            /// The name of the member that the accuser did not hear.
            public let accused: String
            /// The accuser's evidence.
            public let reason: Reason
        }

        /// The reason why a member counts as gone.
        public enum Reason: String, Sendable, Hashable, Codable {
            /// The kernel reported that the member's process has ended.
            case died
            /// The member was not heard for ``NodeConfiguration/failureTimeout``.
            case silent
        }

        /// The end of one phase of the change.
        public struct Step: Sendable, Hashable, Codable {
            /// The phase that was reached.
            public let phase: Phase
            /// The time from the beginning of the change until then.
            public let after: Duration
        }

        /// A phase of a view change.
        public enum Phase: String, Sendable, Hashable, Codable, CaseIterable {
            /// This node has stopped its groups, and reported how far they got.
            case wedged
            /// All members that this node hears have wedged and promised the same ballot.
            case promised
            /// The node has proposed the next view, or accepted a proposal.
            case proposed
            /// The next view is decided.
            case decided
            /// This node has begun the next view.
            case installed
            /// All members have begun the next view, and updates go on.
            case resumed
        }
    }
}

extension ClusterView.ChangeReport: CustomStringConvertible {
    /// For logs: `view 2 without c (died): wedged after 31 µs, …`.
    public var description: String {
        let phases = steps.map { "\($0.phase.rawValue) after \($0.after.nanoseconds / 1000) µs" }
        return "view \(view) \(summary): \(phases.joined(separator: ", "))"
    }

    /// The difference from the view before, such as `without c (died)`.
    public var summary: String {
        let names = [
            joined.isEmpty ? nil : "with \(joined.joined(separator: ", "))",
            text(left, "left"), text(failed, "died"), text(silent, "silent"), text(slow, "slow"),
        ].compactMap { $0 }
        return names.isEmpty ? "of the same members" : names.joined(separator: ", ")
    }

    private func text(_ names: [String], _ reason: String) -> String? {
        names.isEmpty ? nil : "without \(names.joined(separator: ", ")) (\(reason))"
    }
}

extension ClusterView.ChangeReport {
    /// Nil if the change has not led to a view.
    package init?(_ trace: ViewChangeTrace) {
        guard let installation = trace.installation, let first = trace.marks.first else { return nil }
        // The name is only for display.
        func name(_ member: MemberRecord) -> String { (try? member.node.name) ?? "?" }
        view = installation.view.number
        began = Timestamp(nanoseconds: lockstep_realtime_ns() - (now() - first.time))
        accusations = trace.accusations.map { accusation in
            Accusation(
                accuser: name(accusation.accuser), accused: name(accusation.accused),
                reason: accusation.isDeath ? .died : .silent)
        }
        joined = installation.joined.map(name)
        left = installation.left.map(name)
        failed = installation.failed.map(name)
        silent = installation.silent.map(name)
        slow = installation.slow.map(name)
        leader = trace.leader.map(name)
        ballot = trace.ballot
        steps = trace.marks.compactMap { mark in
            Phase(mark.phase).map { Step(phase: $0, after: .nanoseconds(mark.time - first.time)) }
        }
    }
}

extension ClusterView.ChangeReport.Phase {
    /// Returns nil for the beginning, from which the times count.
    fileprivate init?(_ phase: ViewChangeTrace.Phase) {
        switch phase {
        case .began: return nil
        case .wedged: self = .wedged
        case .promised: self = .promised
        case .proposed: self = .proposed
        case .decided: self = .decided
        case .installed: self = .installed
        case .formed: self = .resumed
        }
    }
}
