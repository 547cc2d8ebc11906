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
        /// The brokers that have gone a short time ago.
        let departed: [Entry]
        /// True if the cluster has started a short time ago.
        let isStarting: Bool
    }

    @Wire
    struct Departure: Codable, Sendable {
        let entry: Entry
        let time: Timestamp
    }

    /// The time for which clients remember a coordinator, and so expect it among the brokers.
    private static let clientMemory = Duration.seconds(16)

    private var firstAnnouncement: Timestamp? = nil
    private var departures: [Departure] = []
    private var byIncarnation = ReplicatedSortedMap<UInt64, Entry>()
    /// The brokers that have failed, until they come back or a new broker takes their place.
    private var failed: [Int] = []

    /// Adds the broker of the calling node, until that node leaves the view.
    distributed func announce(_ entry: Entry) {
        byIncarnation[context.caller.incarnation] = entry
        firstAnnouncement = firstAnnouncement ?? context.now
        departures = recentDepartures(at: context.now).filter {
            $0.entry.id != entry.id && $0.entry.address != entry.address
        }
    }

    @Query distributed func brokers(at time: Timestamp) -> Brokers {
        Brokers(
            running: byIncarnation.map(\.value).sorted { $0.id < $1.id }, failed: failed,
            departed: recentDepartures(at: time).map(\.entry),
            isStarting: firstAnnouncement.map { time < $0 + Self.clientMemory } != false)
    }

    /// The further time allows for the pauses between a client's attempts to connect.
    private func recentDepartures(at time: Timestamp) -> [Departure] {
        departures.filter { time < $0.time + Self.clientMemory * 2 }
    }

    func viewChanged(_ view: GroupView) {
        for member in view.gone {
            if let entry = byIncarnation.removeValue(forKey: member.incarnation) {
                departures.append(Departure(entry: entry, time: context.now))
            }
            if !view.change.left.contains(member) { failed.append(Broker.hash(member.name)) }
        }
        for member in view.joined where !failed.isEmpty {
            failed.remove(at: failed.firstIndex(of: Broker.hash(member.name)) ?? 0)
        }
    }
}
