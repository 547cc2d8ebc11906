import Lockstep
import LockstepCollections

/// The servers that run, for the metadata of clients.
@Replicated
distributed actor BrokerList: ViewAware {
    @Wire
    struct Entry: Codable, Sendable, Equatable {
        /// A hash of the node's name, so that a node keeps its number when it restarts.
        let id: Int
        let address: NodeAddress
    }

    private var byIncarnation = ReplicatedSortedMap<UInt64, Entry>()

    /// Adds the broker of the calling node, until that node leaves the view.
    distributed func announce(_ entry: Entry) { byIncarnation[context.caller.incarnation] = entry }

    /// Returns the brokers in the order of their numbers.
    @Query distributed func entries() -> [Entry] { byIncarnation.map(\.value).sorted { $0.id < $1.id } }

    func viewChanged(_ view: GroupView) { for member in view.gone { byIncarnation[member.incarnation] = nil } }
}

// The roles only spread the clients over the brokers. The list must not be empty.
extension [BrokerList.Entry] {
    /// Returns the broker that is named as the coordinator of a consumer group.
    func coordinator(of group: String) -> Element { self[Broker.hash(group) % count] }

    /// Returns the broker that is named as the leader of a partition.
    func leader(of partition: Int, in topic: String) -> Element { self[(Broker.hash(topic) + partition) % count] }
}
