@_spi(Services) import Lockstep
import LockstepStore
import NIOCore

/// This node's part in ``Broadcasts``: it sends the posts of the node's clients, and passes the posts of all nodes to those clients.
@RedisLoop
final class Broadcaster {
    /// The place at which a client waits until the messages that it has published in a shard have reached this node. Its later
    /// messages cannot overtake them then.
    @RedisLoop
    final class Receipt {
        let publisher: Publisher
        /// The number of receivers on each channel; nil until the messages have arrived.
        fileprivate var counts: [Topic: Int]? { didSet { signal.send() } }
        private let signal = Signal()

        fileprivate init(_ publisher: Publisher) { self.publisher = publisher }

        /// Returns the numbers of receivers; none if the messages do not arrive in time.
        func wait() async -> [Topic: Int] {
            let alarm = RedisLoop.schedule(at: .now() + Caller.holdMax) { self.signal.send() }
            if counts == nil { await signal.wait() }
            alarm.cancel()
            return counts ?? [:]
        }
    }

    /// The receiver of the replica's events. It exists before the group is hosted.
    @RedisLoop
    private final class Listener {
        let waiters: Waiters
        let subscribers: Subscribers
        var receipts: [UInt64: Receipt] = [:]
        var onRejoin: (() -> Void)?
        var onPost: ((Broadcasts.Post) -> Void)?

        init(_ waiters: Waiters, _ subscribers: Subscribers) {
            self.waiters = waiters
            self.subscribers = subscribers
        }

        func receive(_ event: Broadcasts.Event) {
            switch event {
            case .posts(let posts): receive(posts)
            case .delivered(let ticket, let counts): receipts[ticket]?.counts = counts
            }
        }

        private func receive(_ posts: [Broadcasts.Post]) {
            for post in posts {
                switch post {
                case .notice(.changed(let key, let kind, let count)):
                    waiters.wake(for: key, holding: kind, count: count)
                case .notice(.message(let message, let channel, let isSharded)):
                    subscribers.deliver(message, on: channel, isSharded: isSharded)
                case .wakeAll: waiters.wakeAll()
                case .subscribers, .address, .leaving, .settings, .used: break
                }
                onPost?(post)
            }
            subscribers.flush()
        }

        /// Handles a new replica, which the node gets after an exclusion. The node has then missed posts.
        func noteNewReplica() {
            subscribers.disconnectAll()
            waiters.wakeAll()
            for receipt in receipts.values { receipt.counts = [:] }
            onRejoin?()
        }
    }

    let group: Broadcasts.Handle
    private let listener: Listener
    let receiver: Callback<Publisher.Delivery>
    private var lastTicket = UInt64.random(in: 0 ... .max)
    private let batcher: Batcher<[Broadcasts.Post], [Int]>

    init(for namespace: Namespace, on node: Node, _ waiters: Waiters, _ subscribers: Subscribers) async throws {
        let listener = Listener(waiters, subscribers)
        var options = GroupOptions()
        options.allowedAtMemoryLimit = ["post", "relay"]
        let group = try await node.host(GroupID("\(namespace.name).redis"), options: options) { system in
            RedisLoop.eventLoop.execute { RedisLoop.assumeIsolated { listener.noteNewReplica() } }
            return Broadcasts(actorSystem: system) { event in
                RedisLoop.eventLoop.execute { RedisLoop.assumeIsolated { listener.receive(event) } }
            }
        }
        self.group = group
        self.listener = listener
        receiver = try Callback(Broadcasts.self, in: group.group.id, method: "relay(_:)")
        // One call at a time keeps the posts of this node in their order.
        batcher = Batcher(callsMax: 1, batchBytes: 128 << 10) { posts, _ in try await group.post(posts) }
    }

    /// Tells the other nodes the address of this node's server, now and after each exclusion.
    func announce(_ address: NodeAddress) {
        listener.onRejoin = { [weak self] in self?.postInBackground([.address(address)]) }
        listener.onRejoin?()
    }

    /// Sets the function that sees each post of any node.
    func onPost(_ body: ((Broadcasts.Post) -> Void)?) { listener.onPost = body }

    /// Sends a post that only hastens what the other nodes find out anyway. So its failure does not matter.
    func hint(_ post: Broadcasts.Post) async { _ = try? await group.within(.milliseconds(500)).post([[post]]) }

    /// Returns the nodes that serve clients, oldest first, as this node knows them.
    func servers() async throws -> [(name: String, address: NodeAddress)] {
        let addresses = try await group.reading(.local).within(.seconds(1)).addresses()
        return group.group.members.compactMap { member in addresses[member.incarnation].map { (member.name, $0) } }
    }

    /// Returns a receipt that is filled when its messages arrive, until ``discard(_:)``.
    func newReceipt() -> Receipt {
        lastTicket &+= 1
        let receipt = Receipt(Publisher(receiver, ticket: lastTicket))
        listener.receipts[lastTicket] = receipt
        return receipt
    }

    /// Lets the clients that wait for a receipt go on, so that they get the replies to the commands that have run.
    func releaseReceipts() {
        for receipt in listener.receipts.values where receipt.counts == nil { receipt.counts = [:] }
    }

    func discard(_ receipt: Receipt) { listener.receipts[receipt.publisher.ticket] = nil }

    /// Returns for each post the number of clients that receive it.
    @discardableResult
    func post(_ posts: @autoclosure () -> [Broadcasts.Post], for connection: Connection? = nil) async throws -> [Int] {
        let caller = Caller(connection: connection)
        return try await caller.hold(isRepeatable: false) {
            // A repeat must not carry an outdated number of subscribers.
            let posts = posts()
            return try await batcher.submit(posts, bytes: posts.reduce(0) { $0 + $1.byteCount }, for: caller)
        }
    }

    /// Sends posts whose loss is repaired: blocked clients repeat their commands, and a node that rejoins posts its address again.
    func postInBackground(_ posts: [Broadcasts.Post]) { Task { try await post(posts) } }
}

extension Broadcasts.Post {
    fileprivate var byteCount: Int {
        switch self {
        case .notice(.message(let message, let channel, _)): [message, channel].byteCount
        case .notice(.changed(let key, _, _)): [key.name].byteCount
        case .subscribers(let topic, _): [topic.name].byteCount
        case .used(let hashes): 4 * hashes.count
        case .address, .wakeAll, .leaving, .settings: 32
        }
    }
}
