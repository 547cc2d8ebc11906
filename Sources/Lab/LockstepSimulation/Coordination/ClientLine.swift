import Lockstep
import LockstepFabric

/// A connection between a client and a node: in order in each direction, and late while the client is cut off.
final class ClientLine {
    enum End: Int {
        case client, node
    }

    let process: ClusterProcess
    private weak var client: CoordinationClient?
    private let injectedBug: CoordinationBug?
    private var world: ClusterWorld { process.world }
    private weak var clientSocket: SimulatedSocket?
    private weak var nodeSocket: SimulatedSocket?
    /// The deliveries on their way, by the end that has sent them.
    private var underway: [[() -> Void]] = [[], []]
    /// True from the client's first request that needs a majority until the client closes the connection.
    private var isInUse = false
    /// The time since which the client could have known that the node has no majority; nil if it could not.
    private var strandedSince: Int64?

    init(_ client: CoordinationClient, _ process: ClusterProcess, injectedBug: CoordinationBug?) {
        self.client = client
        self.process = process
        self.injectedBug = injectedBug
    }

    /// Returns the client's end.
    func open() -> SimulatedSocket {
        do {
            let near = try SimulatedSocket { [self] in carry($0, from: .client) }
            let far = try SimulatedSocket { [self] in carry($0, from: .node) }
            clientSocket = near
            nodeSocket = far
            deliver(from: .client) { [self] in
                process.engine.enter()
                do { try process.engine.member.admit(far) } catch {
                    preconditionFailure("a simulation needs a few descriptors: \(error)")
                }
            }
            return near
        } catch {
            preconditionFailure("a simulation needs a few descriptors: \(error)")
        }
    }

    /// The process at one end has died.
    func close(at end: End) { carry(nil, from: end) }

    /// Drops the messages in flight, which retain both ends.
    func dissolve() {
        // Dropping the node's end before the node has admitted it closes that end, which sends one more message.
        while underway.contains(where: { !$0.isEmpty }) { _ = exchange(&underway, with: [[], []]) }
    }

    /// Returns the time for which the client has relied on this node, although the node has no majority and could say
    /// so.
    ///
    /// - Parameter isHeard: False if the client is stopped or cut off.
    func timeStranded(isHeard: Bool) -> Int64 {
        let isStranded = isInUse && isHeard && process.isMember && process.runs && !process.serves
        strandedSince = isStranded ? max(strandedSince ?? world.clock.now, process.servesSince) : nil
        return world.clock.now - (strandedSince ?? world.clock.now)
    }

    private func carry(_ message: [UInt8]?, from end: End) {
        if end == .client { isInUse = message.map { isInUse || SimulatedSocket.needsMajority($0) } ?? false }
        switch (injectedBug, end) {
        case (.missedNews, .node):
            if message.map(SimulatedSocket.isNews) == true, world.random.oneIn(5) { return }
        case (.newNumber, .client):
            guard let message, world.random.oneIn(5), let again = SimulatedSocket.renumbered(message) else { break }
            send(again, from: end)
        default: break
        }
        send(message, from: end)
    }

    private func send(_ message: [UInt8]?, from end: End) {
        deliver(from: end) { [self] in (end == .client ? nodeSocket : clientSocket)?.arrive(message) }
    }

    /// Runs `body` at the other end once all earlier messages have arrived there.
    private func deliver(from end: End, _ body: @escaping () -> Void) {
        underway[end.rawValue].append(body)
        world.clock.schedule(after: world.random.pick(10...150)) { [weak self] in self?.arrive(from: end) }
    }

    /// Delivers the oldest message in flight from `end`.
    private func arrive(from end: End) {
        guard let client, !underway[end.rawValue].isEmpty else { return }
        guard client.cutUntil <= world.clock.now else {
            return world.clock.schedule(at: client.cutUntil) { [weak self] in self?.arrive(from: end) }
        }
        let body = underway[end.rawValue].removeFirst()
        guard end == .node || process.isAlive else { return }
        body()
        if end == .client { process.wake() } else { client.wake() }
    }
}
