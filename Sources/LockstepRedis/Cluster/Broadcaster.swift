import Lockstep
import LockstepStore
import NIOCore

/// This node's part in ``Broadcasts``: it sends the posts of the node's clients, and passes the posts of all nodes to those clients.
@RedisLoop
final class Broadcaster {
    /// The receiver of the replica's events. It exists before the group is hosted.
    @RedisLoop
    private final class Listener {
        let waiters: Waiters
        let subscribers: Subscribers
        var onRejoin: (() -> Void)?

        init(_ waiters: Waiters, _ subscribers: Subscribers) {
            (self.waiters, self.subscribers) = (waiters, subscribers)
        }

        func receive(_ posts: [Broadcasts.Post]) {
            for post in posts {
                switch post {
                case .notice(.changed(let key, let kind, let count)):
                    waiters.wake(for: key, holding: kind, count: count)
                case .notice(.message(let message, let channel, let isSharded)):
                    subscribers.deliver(message, on: channel, isSharded: isSharded)
                case .wakeAll: waiters.wakeAll()
                case .subscribers, .address: break
                }
            }
            subscribers.flush()
        }

        /// Handles a new replica, which the node gets after an exclusion. The node has then missed posts.
        func noteNewReplica() {
            subscribers.disconnectAll()
            waiters.wakeAll()
            onRejoin?()
        }
    }

    let group: Broadcasts.Handle
    private let listener: Listener
    private let batcher: Batcher<[Broadcasts.Post], [Int]>

    init(for namespace: Namespace, on node: Node, _ waiters: Waiters, _ subscribers: Subscribers) async throws {
        let listener = Listener(waiters, subscribers)
        var options = GroupOptions()
        options.allowedAtMemoryLimit = ["post"]
        let group = try await node.host(GroupID("\(namespace.name).redis"), options: options) { system in
            RedisLoop.eventLoop.execute { RedisLoop.assumeIsolated { listener.noteNewReplica() } }
            return Broadcasts(actorSystem: system) { posts in
                RedisLoop.eventLoop.execute { RedisLoop.assumeIsolated { listener.receive(posts) } }
            }
        }
        (self.group, self.listener) = (group, listener)
        batcher = Batcher(callsMax: 1, batchBytes: 128 << 10) { posts, _ in try await group.post(posts) }
    }

    /// Tells the other nodes the address of this node's server, now and after each exclusion.
    func announce(_ address: NodeAddress) {
        listener.onRejoin = { [weak self] in self?.postInBackground([.address(address)]) }
        listener.onRejoin?()
    }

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

    func postInBackground(_ posts: [Broadcasts.Post]) { Task { try await post(posts) } }
}

extension Broadcasts.Post {
    fileprivate var byteCount: Int {
        switch self {
        case .notice(.message(let message, let channel, _)): [message, channel].byteCount
        case .notice(.changed(let key, _, _)): [key.name].byteCount
        case .subscribers(let topic, _): [topic.name].byteCount
        case .address, .wakeAll: 32
        }
    }
}
