import Lockstep
import NIOCore

/// One node's connections with the other parties and with clients. It belongs to its event loop.
///
/// The gateway checks every message before the party's actor logs it. So a stranger cannot make the party write to its disk, and neither
/// the other replicas nor a replay of the log check a signature again.
final class Gateway {
    private static let connectionsMax = 1024
    /// The most bytes of clients' requests, and of each connection's other messages, that wait for the actor.
    private static let inboxBytesMax = 16 << 20

    /// Gets each valid message that a party has signed.
    var observe: (Message) -> Void = { _ in }
    /// Runs when the inbox has become non-empty.
    var wake: () -> Void = {}
    private let place: Int
    private let validator: Validator
    private var dialers: [Int: Dialer] = [:]
    private var incoming: [ObjectIdentifier: Connection] = [:]
    /// The connections on which each client's requests have come. A liar may repeat a request, so all of them get the answer.
    private var routes: [[UInt8]: Set<ObjectIdentifier>] = [:]
    private var inbox: [Message] = []
    /// The bytes in the inbox, by the connections that have brought them.
    private var inboxBytes: [ObjectIdentifier: Int] = [:]
    /// The most advanced status of each party since the last tick. A status that a liar repeats is never ahead of the present one.
    private var statuses: [Int: Status] = [:]

    init(_ committee: Committee, place: Int, on loop: any EventLoop) {
        (self.place, validator) = (place, Validator(Constitution(committee)))
        for (other, party) in committee.parties.enumerated() where other != place {
            // Another party sends its messages on a connection of its own. On this one, its status only shows that it is alive.
            dialers[other] = Dialer(party.addresses, on: loop) { _, _ in }
        }
    }

    func accept(_ channel: any Channel) throws {
        if incoming.count >= Self.connectionsMax {
            // Connections that have brought nothing valid give way first.
            let known = routes.values.reduce(into: Set()) { $0.formUnion($1) }
            func rank(_ entry: (key: ObjectIdentifier, value: Connection)) -> (Int, Int64) {
                (
                    known.contains(entry.key) || entry.value.bytesMax > Connection.strangerBytesMax ? 1 : 0,
                    entry.value.heardAt
                )
            }
            incoming.min { rank($0) < rank($1) }?.value.close()
        }
        let connection = try Connection(channel) { [weak self] in self?.receive($0, from: $1) }
        let id = ObjectIdentifier(connection)
        incoming[id] = connection
        connection.onClose = { [weak self] in
            guard let self else { return }
            incoming[id] = nil
            for (client, route) in routes where route.contains(id) { routes[client]?.remove(id) }
        }
    }

    private func receive(_ message: Message, from connection: Connection) {
        let id = ObjectIdentifier(connection)
        if case .answer = message { return }
        guard inboxBytes[id, default: 0] < Self.inboxBytesMax, inboxBytes.values.reduce(0, +) < 4 * Self.inboxBytesMax,
            validator.accepts(message)
        else { return }
        switch message {
        case .request(let request): routes[request.client, default: []].insert(id)
        case .status(let signed, let status):
            connection.bytesMax = Connection.partyBytesMax
            let former = statuses[signed.party]
            if signed.party != place, (status.executed, status.view) >= (former?.executed ?? 0, former?.view ?? 0) {
                statuses[signed.party] = status
            }
            return
        default:
            connection.bytesMax = Connection.partyBytesMax
            observe(message)
        }
        inboxBytes[id, default: 0] += message.weight
        inbox.append(message)
        if inbox.count == 1 { wake() }
    }

    func takeInbox() -> [Message] {
        inboxBytes = [:]
        return exchange(&inbox, with: [])
    }

    /// Mends the connections, and returns the statuses of the parties whose connections have room for a repair.
    func tick() -> [Int: Status] {
        for dialer in dialers.values { dialer.tend() }
        return exchange(&statuses, with: [:]).filter { dialers[$0.key]?.connection?.isCongested == false }
    }

    /// - Parameter reachesParties: False sends only the answers, because another node of this party sends the rest.
    func send(_ outgoing: [Outgoing], reachesParties: Bool) {
        for entry in outgoing {
            var receivers: [Connection]
            if case .answer(let answer) = entry.message {
                receivers = (routes[answer.client] ?? []).compactMap { incoming[$0] }
            } else {
                receivers =
                    reachesParties
                    ? dialers.filter { entry.party ?? $0.key == $0.key }.compactMap(\.value.connection) : []
                if case .status = entry.message { receivers += incoming.values }
            }
            guard !receivers.isEmpty, let bytes = try? WireWriter.bytes(of: entry.message) else { continue }
            for connection in receivers { connection.send(bytes) }
        }
    }

    func close() {
        for dialer in dialers.values { dialer.close() }
        for connection in incoming.values { connection.close() }
    }
}

extension Message {
    /// The approximate size in bytes.
    fileprivate var weight: Int {
        switch self {
        case .request(let request): request.byteCount
        case .proposal(_, let batch), .viewChange(_, let batch), .decision(_, let batch):
            batch.reduce(1024) { $0 + $1.byteCount }
        case .checkpoint(_, let state): state.count
        case .newView(let newView): 1024 * newView.changes.count
        case .answer, .vote, .evidence, .status: 256
        }
    }
}
