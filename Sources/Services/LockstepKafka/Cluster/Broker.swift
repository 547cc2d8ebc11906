@_spi(Services) import Lockstep
import LockstepServing
import LockstepStreams
import NIOCore

/// The state that the connections of one ``KafkaServer`` share.
///
/// Every broker answers every request. The leader of a partition and the coordinator of a group only spread the clients, so a client
/// with outdated metadata is never wrong.
final class Broker: Sendable {
    /// The thread on which all sessions of the process run.
    static let loop = EventLoopTasks()

    /// The time without a majority after which clients are sent away. It is long enough that a view change moves no clients.
    private static let isolationTimeMax = Duration.seconds(2)
    /// The pause between two checks whether the streams answer on this node.
    private static let startupPause = Duration.milliseconds(100)
    /// The pause between two checks that this broker is in the list and in contact.
    private static let announcementPause = Duration.milliseconds(250)
    /// The time limit of a call of the list. It is short, because the same loop has to notice that the node is cut off.
    private static let announcementTimeout = Duration.seconds(1)
    /// The pause before an incomplete list is read again.
    private static let listPause = Duration.milliseconds(20)
    /// The most readings of an incomplete list, which take longer than a cluster counts as starting.
    private static let listReadsMax = 1000

    let streams: Streams
    let node: Node
    let configuration: PortConfiguration
    /// The number of partitions of a topic for which no number is given.
    let defaultPartitionCount: Int
    let connections: Connections
    /// True if a client creates a topic by using it.
    let createsTopics: Bool
    let authorizer: any KafkaAuthorizer
    private let list: BrokerList.Handle

    init(
        _ streams: Streams, on node: Node, _ configuration: PortConfiguration, partitions: Int, createsTopics: Bool,
        authorizer: any KafkaAuthorizer
    ) async throws {
        self.createsTopics = createsTopics
        self.authorizer = authorizer
        self.streams = streams
        self.node = node
        self.configuration = configuration
        defaultPartitionCount = partitions
        connections = Connections(
            countMax: configuration.connectionsMax, bytesMax: await configuration.bufferLimit(on: node))
        var options = GroupOptions()
        options.allowedAtMemoryLimit = ["announce"]
        list = try await node.host(GroupID("\(streams.name).kafka"), options: options) {
            BrokerList(actorSystem: $0)
        }
    }

    /// The number by which clients know this broker.
    var id: Int { Self.hash(node.configuration.name) }

    /// False if the node has been cut off for so long that its clients should try other nodes.
    var isInContact: Bool { node.timeSinceLeaseExpired < Self.isolationTimeMax }

    /// Returns when the streams answer on this node. Until then its port stays closed, so that clients use the other nodes.
    func waitUntilServing() async throws {
        while true {
            do {
                _ = try await streams.topics([])
                return
            } catch let error as LockstepError where error.isTransient {
                try await Task.sleep(for: Self.startupPause)
            }
        }
    }

    /// Returns a number below 2³¹ that is the same in every process (FNV-1a).
    static func hash(_ text: String) -> Int {
        Int(FNV1a.hash32(text.utf8) >> 1)
    }

    /// Returns at least one broker. While the cluster starts, it waits a while for the brokers that clients may know from before.
    func roster() async throws -> Roster {
        for _ in 0..<Self.listReadsMax {
            let listed = try await list.reading(.leased).brokers(at: list.group.presentTime)
            let missingMembers =
                await node.views.first { _ in true }.map { node.configuration.expecting - $0.members.count } ?? 0
            let nodeCount = list.group.members.count + max(missingMembers, listed.failed.count)
            let isComplete = !listed.isStarting || listed.running.count + listed.departed.count >= nodeCount
            if isComplete, !listed.running.isEmpty {
                return Roster(
                    running: listed.running, departed: listed.departed, failed: listed.failed,
                    replicaCount: min(streams.replicaCount ?? .max, nodeCount))
            }
            try await Task.sleep(for: Self.listPause)
        }
        throw CancellationError()
    }

    /// Keeps this broker in the list, also after an exclusion, and closes the connections while the node is cut off.
    func keepAnnouncing(_ address: NodeAddress) async {
        let entry = BrokerList.Entry(id: id, address: address)
        let list = list.within(Self.announcementTimeout)
        // The next round repeats a call that has failed. A sleep fails only if the task is cancelled, which ends the loop.
        repeat {
            if !isInContact {
                connections.closeAll()
            } else if (try? await list.reading(.local).brokers(at: list.group.presentTime).running.contains(entry))
                != true
            {
                try? await list.announce(entry)
            }
        } while (try? await Task.sleep(for: Self.announcementPause)) != nil
    }

    /// Closes all connections in an outage, after the writes that have begun have had time for their errors.
    func dismissClients() async {
        connections.stopAll()
        await node.waitForAnswers(within: ClientPort.answerTime) { self.connections.isEmpty }
        connections.closeAll()
    }

    func accept(_ channel: any Channel) throws {
        let connection = try Connection(channel, of: configuration, among: connections)
        Task(executorPreference: Self.loop) { await Session(connection, self).run() }
    }
}
