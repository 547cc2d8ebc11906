/// A caller that waits until a group has enough replicas with its state.
struct ReplicaWaiter: Sendable {
    let group: GroupID
    let count: Int
    let reply = PendingReply(onCancel: .ends)
}
