import Lockstep
import LockstepCollections
import LockstepServing
import LockstepStreams
import NIOCore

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

    distributed func announce(_ entry: Entry) { byIncarnation[context.caller.incarnation] = entry }

    @Query distributed func entries() -> [Entry] { byIncarnation.map(\.value).sorted { $0.id < $1.id } }

    func viewChanged(_ view: GroupView) { for member in view.gone { byIncarnation[member.incarnation] = nil } }
}

/// The state that the connections of one ``KafkaServer`` share.
///
/// Every broker answers every request. The leader of a partition and the coordinator of a group only spread the clients, so a client
/// with outdated metadata is never wrong.
final class Broker: Sendable {
    static let loop = EventLoopTasks()

    let streams: Streams
    let node: Node
    let configuration: PortConfiguration
    /// The number of partitions of a topic for which no number is given.
    let usualPartitionCount: Int
    let connections: Connections
    let arrivals = Arrivals()
    private let list: BrokerList.Handle

    init(_ streams: Streams, on node: Node, _ configuration: PortConfiguration, partitions: Int) async throws {
        self.streams = streams
        self.node = node
        self.configuration = configuration
        usualPartitionCount = partitions
        connections = Connections(
            countMax: configuration.connectionsMax, bytesMax: await configuration.bufferLimit(on: node))
        var options = GroupOptions()
        options.allowedAtMemoryLimit = ["announce"]
        list = try await node.host(GroupID("\(streams.log.group.id.name).kafka"), options: options) {
            BrokerList(actorSystem: $0)
        }
    }

    /// False if the node has been cut off for so long that its clients should try other nodes.
    var isInContact: Bool { node.timeSinceLeaseExpired < .seconds(2) }

    /// Returns when the streams answer on this node. Until then its port stays closed, so that clients use the other nodes.
    func waitUntilServing() async throws {
        while true {
            do {
                return _ = try await streams.log.describe([])
            } catch let error as LockstepError where error.isTransient {
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    /// Returns a number below 2³¹ that is the same in every process (FNV-1a).
    static func hash(_ text: String) -> Int {
        Int(text.utf8.reduce(0x811C_9DC5 as UInt32) { ($0 ^ UInt32($1)) &* 0x0100_0193 } >> 1)
    }

    /// Returns the brokers by their numbers. There is at least one.
    func entries() async throws -> [BrokerList.Entry] {
        for _ in 0..<100 {
            if case let entries = try await list.entries(), !entries.isEmpty { return entries }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw CancellationError()
    }

    /// Keeps this broker in the list, also after an exclusion, and closes the connections while the node is cut off.
    func keepAnnouncing(_ address: NodeAddress) async {
        let entry = BrokerList.Entry(id: Self.hash(node.configuration.name), address: address)
        let list = list.within(.seconds(1))
        // The next round repeats a call that has failed. A sleep fails only if the task is cancelled, which ends the loop.
        repeat {
            if !isInContact {
                connections.closeAll()
            } else if (try? await list.reading(.local).entries().contains(entry)) != true {
                try? await list.announce(entry)
            }
        } while (try? await Task.sleep(for: .milliseconds(250))) != nil
    }

    /// Closes all connections in an outage, after the writes that have begun have had time for their errors.
    func dismissClients() async {
        connections.stopAll()
        await node.waitForAnswers(within: ClientPort.answerTime) { self.connections.isEmpty }
        connections.closeAll()
    }

    func accept(_ channel: any Channel) throws {
        let connection = try Connection(channel, among: connections)
        Task(executorPreference: Self.loop) { await Session(connection, self).run() }
    }
}
