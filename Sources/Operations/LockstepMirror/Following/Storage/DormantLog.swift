import Lockstep
import LockstepLog

/// A member's log of a group that no member runs. No member sends the updates of such a group to the mirror.
struct DormantLog: Codable, Sendable, Hashable {
    let group: String
    let origin: UInt64
    let version: UInt64
}

extension Set<DormantLog> {
    /// Returns the sorted names of the groups that have later updates than a cut. A promotion would lose those updates.
    func groups(aheadOf cut: [String: GroupHistory]) -> [String] {
        let ahead = filter { log in
            // A history with another origin belongs to a deleted group of the same name.
            guard let history = cut[log.group], history.stored.vote.origin == log.origin else { return log.version > 0 }
            return log.version > history.end.version
        }
        return Set<String>(ahead.map(\.group)).sorted()
    }
}
