@_spi(Services) import Lockstep
import LockstepServing
import LockstepStore
import NIOCore

/// The state that the connections of one ``RedisServer`` share.
@RedisLoop
final class Server {
    /// The time without a lease after which subscribers are disconnected. They cannot tell a quiet channel from a node that is cut off.
    private static let subscriberContactTimeout = Duration.seconds(5)

    let node: Node
    let namespace: Namespace
    let configuration: PortConfiguration
    let dispatcher: Dispatcher
    let broadcaster: Broadcaster
    let waiters = Waiters()
    let subscribers = Subscribers()
    var scriptChannels = ScriptChannels()
    /// The 40 hexadecimal digits by which clients notice a restart.
    let runID = ByteString(Int.random(in: 0 ... .max)).sha1.description
    let started = ContinuousClock.now
    private(set) var port = 0
    /// The open connections, by their numbers.
    private(set) var sessions: [Int: Session] = [:]
    private(set) var connectionCount = 0
    let settings: SharedSettings
    /// The users by their names; none until the settings are known.
    private(set) var users: [ByteString: User] = [:] { didSet { directory?.replace(by: users) } }
    private var directory: UserDirectory?
    var accessLog = AccessLog()
    @exclusivity(unchecked) var statistics = Statistics()
    let slowLog = SlowLog()
    /// The clients that have sent `MONITOR`, by their numbers.
    @exclusivity(unchecked) var monitors: [Int: Subscribers.Subscriber] = [:]
    let evictor: Evictor
    let endedWatches: EndedWatches
    /// The address that Sentinel clients have last been given.
    private var primary: NodeAddress?
    /// The values that `CONFIG SET` has given to parameters without an effect.
    var tuning: [String: String] = [:]
    /// The time until which `CLIENT PAUSE` holds the commands for keys; with `holdsReads` also those that only read.
    var pause: (end: NIODeadline, holdsReads: Bool)?
    var isPaused: Bool { pause.map { .now() < $0.end } ?? false }
    let replyMemory: ReplyMemory
    private var bufferedBytes = 0
    private let bufferBytesMax: Int
    private var housekeeping: Task<Void, Never>?

    init(_ namespace: Namespace, on node: Node, _ configuration: PortConfiguration) async throws {
        self.configuration = configuration
        dispatcher = try Dispatcher(namespace, on: node)
        self.namespace = namespace
        self.node = node
        broadcaster = try await Broadcaster(for: namespace, on: node, waiters, subscribers)
        bufferBytesMax = await configuration.bufferLimit(on: node)
        let memoryLimit = await node.memory.limit
        replyMemory = ReplyMemory(of: node, memoryLimit: memoryLimit)
        settings = SharedSettings(of: namespace, dispatcher, broadcaster)
        evictor = Evictor(on: node, limit: namespace.isOnDisk ? nil : memoryLimit, dispatcher, broadcaster)
        endedWatches = EndedWatches(dispatcher)
        settings.onChange = { [weak self] in self?.applySettings() }
        broadcaster.onPost { [weak self] in self?.receive($0) }
        await dispatcher.learnLayout()
    }

    /// True if the store answers cluster clients. The number of shards has no say, because it changes as nodes join, and some
    /// clients refuse commands with several keys once they have found a cluster.
    var isCluster: Bool { settings[.clusterEnabled] == "yes" }

    var passwordHash: ByteString? { configuration.password.map { ByteString($0).sha256 } }

    /// Keeps a directory up to date from now on.
    func publishUsers(in directory: UserDirectory) {
        self.directory = directory
        directory.replace(by: users)
    }

    /// Returns the users of some settings. The user `default` always exists, and has this node's password.
    func users(in settings: ServerSettings) -> [ByteString: User] {
        var users = Dictionary(([.initial] + settings.users).map { ($0.name, $0) }) { $1 }
        if let passwordHash {
            users[User.defaultName]?.needsPassword = true
            users[User.defaultName]?.passwords.append(passwordHash)
        }
        return users
    }

    private func applySettings() {
        // An import announces no key, and its end is a change of the settings.
        if settings.current.importer == nil { waiters.wakeAll() }
        let wereKnown = !exchange(&users, with: users(in: settings.current)).isEmpty
        for session in sessions.values { wereKnown ? session.applyRights() : session.logOut() }
        slowLog.threshold = Int(settings[.slowlogLogSlowerThan]).flatMap { $0 < 0 ? nil : $0 } ?? .max
        slowLog.capacity = Int(settings[.slowlogMaxLen]) ?? 0
        evictor.follow(Evictor.Policy(rawValue: settings[.maxmemoryPolicy]) ?? .noeviction)
    }

    private func receive(_ post: Broadcasts.Post) {
        switch post {
        case .settings(let changed): settings.adopt(changed)
        case .used(let hashes): evictor.noteUses(hashes)
        case .address, .leaving, .wakeAll: Task { await announcePrimary() }
        case .notice, .subscribers: break
        }
    }

    /// Tells this node's Sentinel clients if another node has become the oldest server.
    private func announcePrimary() async {
        // The housekeeping tries again.
        guard let next = try? await broadcaster.servers().first?.address, let former = exchange(&primary, with: next),
            former != next
        else { return }
        let message = "\(settings[.sentinelName]) \(former.host) \(former.port) \(next.host) \(next.port)"
        subscribers.deliver(ByteString(message), on: "+switch-master", isSharded: false)
        subscribers.flush()
    }

    /// Sends the Sentinel clients to another node, because this node is about to stop.
    func resign() async {
        await broadcaster.hint(.leaving)
        await announcePrimary()
    }

    /// Returns when the node has loaded its replicas. Until then its port stays closed, so that clients use the other nodes.
    func waitUntilLoaded(_ namespace: Namespace) async throws {
        try await node.waitUntilLoaded(groupsWithPrefix: "\(namespace.name)/")
        await namespace.waitForSlots()
        if let directory = node.configuration.dataDirectory {
            try await RestoredUsers.apply(in: directory, to: namespace) { [node] in !node.hasLeft }
        }
        // Without the users every command is refused, so a short outage delays the port, as it would delay a command.
        let deadline = ContinuousClock.now + OutageWatch(node).timeout
        await settings.refresh()
        while !settings.areKnown, !node.hasLeft, .now < deadline {
            try await Task.sleep(for: .milliseconds(20))
            await settings.refresh()
        }
    }

    func begin(at address: NodeAddress) {
        port = address.port
        broadcaster.announce(configuration.announced(address, of: node))
        housekeeping = Task {
            repeat {
                if node.timeSinceLeaseExpired > Self.subscriberContactTimeout { subscribers.disconnectAll() }
                dispatcher.refreshLayout()
                await settings.refresh()
                await announcePrimary()
            } while await LocalClock.tick(every: .seconds(1))
        }
    }

    /// Begins no further command, and waits until the clients have the replies to the commands that have begun.
    func finishCommands() async {
        for session in sessions.values { session.connection.stopReading() }
        await node.waitForAnswers { await self.sessions.isEmpty }
        broadcaster.releaseReceipts()
    }

    /// Closes all connections in an outage. Each command that waits for the cluster first gets its error.
    func dismissClients(because reason: String) async {
        for session in sessions.values { session.connection.stopReading() }
        broadcaster.releaseReceipts()
        await node.waitForAnswers(within: ClientPort.answerTime) { await self.sessions.isEmpty }
        for session in sessions.values { session.abandon(because: reason) }
    }

    func end() {
        housekeeping?.cancel()
        evictor.follow(.noeviction)
        for session in sessions.values { session.connection.close() }
    }

    func accept(_ channel: any Channel) throws {
        let connection = Connection(channel, of: configuration, replyMemory) { self.noteBuffered($0) }
        try channel.pipeline.syncOperations.addHandler(connection)
        let session = Session(id: connectionCount + 1, connection, self)
        guard sessions.count < configuration.connectionsMax,
            !session.isAuthenticated || PortConfiguration.recognize(channel)
        else {
            statistics.rejectedConnections += 1
            connection.reply.error(CommandError("max number of clients reached"))
            Task { await connection.finish() }
            return
        }
        connectionCount += 1
        sessions[session.id] = session
        session.begin()
    }

    func remove(_ session: Session) {
        sessions[session.id] = nil
        monitors[session.id] = nil
    }

    private func noteBuffered(_ change: Int) {
        bufferedBytes += change
        guard change > 0, bufferedBytes > bufferBytesMax else { return }
        sessions.values.max { $0.connection.bufferedBytes < $1.connection.bufferedBytes }?.connection.close()
    }
}
