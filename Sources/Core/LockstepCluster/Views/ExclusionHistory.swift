import Logging

/// Logs and counts the members that views have left out against their will, and the returns of those members.
package struct ExclusionHistory: Sendable {
    /// The reason why a member was left out.
    package enum Reason: String, CaseIterable, Sendable {
        case died, silent, slow

        fileprivate var message: Logger.Message {
            switch self {
            case .died: "a member is excluded, because its process has ended"
            case .silent: "a member is excluded, because it was not heard"
            case .slow:
                "a member is demoted, because it has delayed the others or its disk is nearly full: see docs/operating/slow-members.md"
            }
        }
    }

    /// The most absent members that are remembered. Nodes that take a new name at each start never return.
    private static let absentMax = 256

    /// The number of exclusions for each reason.
    package private(set) var counts: [Reason: Int] = [:]
    /// The number of times that an excluded member has joined again.
    package private(set) var returns = 0
    private var absent: [(name: String, reason: Reason)] = []

    package init() {}

    /// Records the change that has led to a view. A member may be replaced by its next incarnation in one change.
    package mutating func note(_ view: ClusterView, logger: Logger) {
        if let change = view.change {
            exclude(change.failed, as: .died, from: view, logger)
            exclude(change.silent, as: .silent, from: view, logger)
            exclude(change.slow, as: .slow, from: view, logger)
        }
        for member in view.members {
            guard let index = absent.firstIndex(where: { $0.name == member.name }) else { continue }
            let reason = absent.remove(at: index).reason
            returns += 1
            logger.warning(
                "a member has returned",
                metadata: ["member": "\(member.name)", "left out as": "\(reason.rawValue)", "view": "\(view.number)"])
        }
    }

    private mutating func exclude(
        _ members: [ClusterView.Member], as reason: Reason, from view: ClusterView, _ logger: Logger
    ) {
        for member in members where member.name != view.me.name {
            counts[reason, default: 0] += 1
            absent.removeAll { $0.name == member.name }
            absent.append((member.name, reason))
            if absent.count > Self.absentMax { absent.removeFirst() }
            logger.warning(
                reason.message,
                metadata: ["member": "\(member.name)", "reason": "\(reason.rawValue)", "view": "\(view.number)"])
        }
    }
}
