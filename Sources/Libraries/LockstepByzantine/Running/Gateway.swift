import Glibc
import Lockstep
import NIOCore

/// One node's connections with the other parties and with clients. It belongs to its event loop.
///
/// A caller must prove a key of the committee before any message counts, so an outsider gains nothing by repeating signed messages. The
/// gateway also checks every message before the party's actor logs it, so neither the other replicas nor a replay check a signature again.
final class Gateway {
    /// A connection that this node has accepted.
    private final class Caller {
        let connection: Connection
        let challenge = (0..<32).map { _ in UInt8.random(in: .min ... .max) }
        /// The keys that the caller has proven, and the party to which one of them belongs.
        var keys = Set<[UInt8]>()
        var party = Int?.none
        /// The parts of a checkpoint that have arrived.
        var state: [UInt8] = []

        init(_ connection: Connection) { self.connection = connection }

        /// The order in which callers give way at the limit: unauthenticated callers, clients and parties, each the longest silent first.
        var rank: (Int, Int64) { (party != nil ? 2 : keys.isEmpty ? 0 : 1, connection.heardAt) }
    }

    /// The most connections that one key may hold, so that a faulty party or client cannot crowd out the others.
    private static let connectionsPerKey = 8

    var inbox = Inbox()
    /// Gets each valid message that a party has signed.
    var observe: (Message) -> Void = { _ in }
    /// Runs when the inbox has become non-empty.
    var wake: () -> Void = {}
    /// Gets the key of a caller that has another committee, or lacks that key.
    var refuse: (PublicKey) -> Void = { _ in }
    /// The node's log needs descriptors too.
    private let connectionsMax = min(1024, sysconf(Int32(_SC_OPEN_MAX)) / 4)
    private let index: Int
    private let parameters: CommitteeParameters
    private let validator: Validator
    private var dialers: [Int: Dialer] = [:]
    private var callers: [ObjectIdentifier: Caller] = [:]
    /// The callers that have proven each key, the oldest first.
    private var holders: [[UInt8]: [Caller]] = [:]
    /// The last status of each party since the last tick.
    private var statuses: [Int: Status] = [:]
    private var pacers: [Int: RetransmissionPacer] = [:]

    init(_ committee: Committee, index: Int, key: PrivateKey, on loop: any EventLoop) {
        self.index = index
        parameters = CommitteeParameters(committee)
        validator = Validator(parameters)
        for other in committee.parties.indices where other != index {
            // The other party sends its messages on a connection of its own.
            let dialer = Dialer(to: other, of: committee, parameters, on: loop) { _ in }
            dialer.onOpen = { $0.prove(key) }
            dialers[other] = dialer
            pacers[other] = RetransmissionPacer(
                turn: (index - other - 1 + parameters.keys.count) % parameters.keys.count)
        }
    }

    func accept(_ channel: any Channel) throws {
        if callers.count >= connectionsMax {
            // Each caller begins unauthenticated, so clients must leave room for such callers.
            let sparesUnauthenticated = callers.values.count(where: \.keys.isEmpty) < connectionsMax / 4
            callers.values.filter { !sparesUnauthenticated || !$0.keys.isEmpty }.min { $0.rank < $1.rank }.map(drop)
        }
        let caller = Caller(
            try Connection(channel, bytesMax: Frame.unauthenticatedBytesMax) { [weak self] in self?.receive($0, on: $1)
            })
        callers[ObjectIdentifier(caller.connection)] = caller
        caller.connection.onClose = { [weak self, weak caller] in if let caller { self?.drop(caller) } }
        caller.connection.send([Frame.challenge(caller.challenge).bytes])
    }

    private func drop(_ caller: Caller) {
        guard callers.removeValue(forKey: ObjectIdentifier(caller.connection)) != nil else { return }
        for key in caller.keys { holders[key]?.removeAll { $0 === caller } }
        caller.connection.close()
    }

    // MARK: - Receiving

    private func receive(_ frame: Frame, on connection: Connection) {
        guard let caller = callers[ObjectIdentifier(connection)] else { return }
        switch frame {
        case .hello(let key, let signature): admit(caller, as: key, signature: signature)
        case .message(.checkpoint(let certificate, _)):
            receive(.checkpoint(certificate, exchange(&caller.state, with: [])), from: caller)
        case .message(let message): receive(message, from: caller)
        case .part(let bytes):
            guard let party = caller.party, caller.state.count + bytes.count <= Frame.stateBytesMax else {
                return drop(caller)
            }
            // A party sends one state at a time. The caller that gives way may be a dead connection that has left a state unfinished.
            for other in holders[parameters.keys[party]] ?? [] where other !== caller && !other.state.isEmpty {
                drop(other)
            }
            caller.state += bytes
        case .challenge: drop(caller)
        }
    }

    private func admit(_ caller: Caller, as key: [UInt8], signature: [UInt8]) {
        let party = parameters.keys.firstIndex(of: key)
        guard party != nil || parameters.clients.contains(key), !caller.keys.contains(key) else { return }
        guard parameters.verify(signature, parameters.hello(to: index, answering: caller.challenge), key) else {
            refuse(PublicKey(bytes: key))
            return drop(caller)
        }
        if let others = holders[key], others.count >= Self.connectionsPerKey { drop(others[0]) }
        holders[key, default: []].append(caller)
        caller.keys.insert(key)
        caller.party = caller.party ?? party
        caller.connection.bytesMax = caller.party == nil ? Frame.clientBytesMax : Frame.partyBytesMax
    }

    private func receive(_ message: Message, from caller: Caller) {
        let maySend =
            switch message {
            case .request(let request): caller.party != nil || caller.keys.contains(request.client)
            case .status(let signed, _): caller.party == signed.party
            case .answer: false
            default: caller.party != nil
            }
        guard maySend, inbox.wants(message, from: caller.party), validator.accepts(message) else { return }
        if case .status(let signed, let status) = message { return statuses[signed.party] = status }
        observe(message)
        inbox.add(validator.markingUnlisted(message), from: caller.party)
        if inbox.messages.count == 1 { wake() }
    }

    // MARK: - Sending

    /// Reconnects, and sends a sign of life to all callers.
    func tick() {
        for dialer in dialers.values { dialer.tend() }
        for caller in callers.values where caller.connection.isDrained {
            caller.connection.send([Frame.challenge(caller.challenge).bytes])
        }
    }

    /// Returns the statuses of the parties whose connections have room for a retransmission.
    func takeNeeds(behind executed: UInt64) -> [PartyLog.Need] {
        exchange(&statuses, with: [:]).filter { dialers[$0.key]?.connection?.isCongested == false }.map {
            PartyLog.Need(
                party: $0, status: $1,
                takesLarge: pacers[$0]?.allowsLarge(for: $1, behind: executed, at: LocalClock.now) == true
            )
        }
    }

    /// The indices of the parties with which this node has no connection.
    var unreachable: [Int] { dialers.filter { $0.value.connection == nil }.keys.sorted() }

    /// Sends this party's status and its retransmissions.
    func send(_ round: PartyLog.Round) {
        send(round.outgoing, reachesParties: true)
        for case (let party?, let messages) in Dictionary(grouping: round.outgoing, by: \.party) {
            pacers[party]?.noteSent(bytes: messages.map(\.message).bulk, at: LocalClock.now)
        }
    }

    /// - Parameter reachesParties: False sends only the answers, because another node of this party sends the rest.
    func send(_ outgoing: [Outgoing], reachesParties: Bool) {
        for entry in outgoing {
            let receivers = connections(for: entry, reachesParties: reachesParties)
            guard !receivers.isEmpty else { continue }
            let frames = Frame.encode(entry.message)
            for connection in receivers { connection.send(frames) }
        }
    }

    private func connections(for entry: Outgoing, reachesParties: Bool) -> [Connection] {
        if case .answer(let answer) = entry.message { return holders[answer.client]?.map(\.connection) ?? [] }
        guard reachesParties else { return [] }
        guard let party = entry.party else { return dialers.values.compactMap(\.connection) }
        guard let connection = dialers[party]?.connection else { return [] }
        return [connection]
    }

    func close() {
        for dialer in dialers.values { dialer.close() }
        for caller in callers.values { drop(caller) }
    }
}
