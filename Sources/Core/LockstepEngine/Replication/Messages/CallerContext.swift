/// The caller of an update that runs later, perhaps in another shard.
@Wire
package struct CallerContext: Codable, Sendable {
    package var client: SessionKey?
    let member: LoggedView.Member
    let rank: Int
}

extension CallerContext {
    init(_ member: ClusterView.Member, client: SessionKey? = nil) {
        self.init(client: client, member: LoggedView.Member(member, isReplica: true), rank: member.rank)
    }
}
