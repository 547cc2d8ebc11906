// The errors of a group that cannot be called on this node.
extension LockstepError {
    package static func stateLost(_ group: GroupID) -> LockstepError {
        LockstepError(
            .stateLost,
            """
            Every member that had the state of "\(group)" is gone. To start with a new state, delete the group with \
            `lockstep group delete`, or host it under another name.
            """
        )
    }

    package static func stateAbsent(_ group: GroupID) -> LockstepError {
        LockstepError(
            .stateLost,
            """
            No member has the current state of "\(group)". It returns with a node that is only cut off, so repair the network first. \
            If all nodes with the state have restarted, delete the group with `lockstep group delete`.
            """
        )
    }

    package static func replicasDiffer(_ group: GroupID, in properties: [String]) -> LockstepError {
        let reason = describeDispute(in: group, about: properties)
        return LockstepError(.replicasDiffer, "The group \"\(group)\" takes no calls: \(reason).")
    }

    /// Returns the reason why a group waits for an operator's choice, with the command.
    package static func describeDispute(in group: GroupID, about properties: [String]) -> String {
        let names = properties.map { "\"\($0)\"" }.joined(separator: ", ")
        return """
            its replicas differ in \(names), and no majority agrees. Choose the replica to keep with \
            `lockstep group keep \(group) --member NAME`, and fix the update that is not deterministic
            """
    }

    package static func deleted(_ group: GroupID) -> LockstepError {
        LockstepError(
            .groupDeleted,
            "The group \"\(group)\" was deleted. Host it again on every member to begin a new group of that name.")
    }

    package static func isBeingDeleted(_ group: GroupID) -> LockstepError {
        LockstepError(.groupDeleted, "The members are still deleting a former group \"\(group)\". Host it again later.")
    }

    package static func suspended(_ group: GroupID, _ reason: String) -> LockstepError {
        LockstepError(
            .groupSuspended, "The group \"\(group)\" is suspended: \(reason). Start the nodes that it lacks, or wait."
        )
    }

    package static func notReplica(_ group: GroupID, _ replicas: [String]) -> LockstepError {
        LockstepError(
            .notReplica,
            """
            This node has no replica of "\(group)" in this view: do this on \(replicas.joined(separator: ", ")). This \
            node is a spare, and can take over when one of them is gone.
            """
        )
    }

    package static func notRestored(_ group: GroupID, _ error: any Error) -> LockstepError {
        if let error = error as? LockstepError, [.storageFailed, .schemaMismatch].contains(error.code) { return error }
        return LockstepError(
            .decodingFailed, "The state of \"\(group)\" from another member cannot be decoded: \(error)",
            cause: error
        )
    }

    package static func notGiven(_ group: GroupID, _ reason: String) -> LockstepError {
        LockstepError(.encodingFailed, "No member can give the state of \"\(group)\": \(reason)")
    }

    package static func notDurable(_ group: GroupID) -> LockstepError {
        LockstepError(.unsupported, "The group \"\(group)\" has no log. Host it with `durability: .everyMember`.")
    }

    /// The error of a call on a node that has left its cluster for good.
    public static let hasLeft = LockstepError(.notMember, "This node has left its cluster. Join again to continue.")

    package static let isLeaving = LockstepError(.notMember, "This node is leaving its cluster. Call another member.")

    /// Returns the error for a member whose history of a group has given way to the history of a majority.
    package static func outvoted(_ group: GroupID) -> LockstepError {
        LockstepError(
            .incompatible,
            """
            This node no longer hosts "\(group)": a majority of the voters holds another history of the group. Nothing was \
            changed. Compare the directories with `lockstep log describe`, and restart this node with an empty data directory.
            """)
    }
}
