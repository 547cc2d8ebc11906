import Lockstep
import LockstepFabric

/// A connection between a client and a node: in order in each direction, and late while the client is cut off.
final class ClientLine {
    enum End: Int {
        case client, node
    }

    let process: ClusterProcess
    private weak var client: CoordinationClient?
    private let flaw: CoordinationFlaw?
    private var world: ClusterWorld { process.world }
    private weak var clientSocket: SimulatedSocket?
    private weak var nodeSocket: SimulatedSocket?
    /// The deliveries on their way, by the end that has sent them.
    private var underway: [[() -> Void]] = [[], []]

    init(_ client: CoordinationClient, _ process: ClusterProcess, flaw: CoordinationFlaw?) {
        (self.client, self.process, self.flaw) = (client, process, flaw)
    }

    /// Returns the client's end.
    func open() -> SimulatedSocket {
        do {
            let near = try SimulatedSocket { [self] in carry($0, from: .client) }
            let far = try SimulatedSocket { [self] in carry($0, from: .node) }
            (clientSocket, nodeSocket) = (near, far)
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
    func dissolve() { underway = [[], []] }

    private func carry(_ message: [UInt8]?, from end: End) {
        switch (flaw, end) {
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
