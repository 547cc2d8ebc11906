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

    @Wire
    struct Brokers: Codable, Sendable {
        /// In the order of their numbers.
        let running: [Entry]
        let failed: [Int]
    }

    private var byIncarnation = ReplicatedSortedMap<UInt64, Entry>()
    /// The brokers that have failed, until they come back or a new broker takes their place.
    private var failed: [Int] = []

    /// Adds the broker of the calling node, until that node leaves the view.
    distributed func announce(_ entry: Entry) { byIncarnation[context.caller.incarnation] = entry }

    @Query distributed func brokers() -> Brokers {
        Brokers(running: byIncarnation.map(\.value).sorted { $0.id < $1.id }, failed: failed)
    }

    func viewChanged(_ view: GroupView) {
        for member in view.gone {
            byIncarnation[member.incarnation] = nil
            if !view.change.left.contains(member) { failed.append(Broker.hash(member.name)) }
        }
        for member in view.joined where !failed.isEmpty {
            failed.remove(at: failed.firstIndex(of: Broker.hash(member.name)) ?? 0)
        }
    }
}
