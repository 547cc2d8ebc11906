import Glibc
import Lockstep
import NIOCore

/// One node's connections with the other parties and with clients. It belongs to its event loop.
///
/// A caller must prove a key of the committee before any message counts, so a stranger gains nothing by repeating signed messages. The
/// gateway also checks every message before the party's actor logs it, so neither the other replicas nor a replay check a signature again.
final class Gateway {
    /// A connection that this node has accepted.
    private final class Guest {
        let connection: Connection
        let challenge = (0..<32).map { _ in UInt8.random(in: .min ... .max) }
        /// The keys that the caller has proven, and the party to which one of them belongs.
        var keys = Set<[UInt8]>()
        var party = Int?.none
        /// The parts of a checkpoint that have arrived.
        var state: [UInt8] = []

        init(_ connection: Connection) { self.connection = connection }

        /// The order in which guests give way at the limit: strangers, clients and parties, each the longest silent first.
        var rank: (Int, Int64) { (party != nil ? 2 : keys.isEmpty ? 0 : 1, connection.heardAt) }
    }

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
    private let place: Int
    private let rules: Constitution
    private let validator: Validator
    private var dialers: [Int: Dialer] = [:]
    private var guests: [ObjectIdentifier: Guest] = [:]
    /// The guests that have proven each key, the oldest first.
    private var holders: [[UInt8]: [Guest]] = [:]
    /// The last status of each party since the last tick.
    private var statuses: [Int: Status] = [:]
    private var paces: [Int: RepairPace] = [:]

    init(_ committee: Committee, place: Int, key: PrivateKey, on loop: any EventLoop) {
        self.place = place
        rules = Constitution(committee)
        validator = Validator(rules)
        for other in committee.parties.indices where other != place {
            // The other party sends its messages on a connection of its own.
            let dialer = Dialer(to: other, of: committee, rules, on: loop) { _ in }
            dialer.onOpen = { $0.prove(key) }
            dialers[other] = dialer
            paces[other] = RepairPace(turn: (place - other - 1 + rules.keys.count) % rules.keys.count)
        }
    }

    func accept(_ channel: any Channel) throws {
        if guests.count >= connectionsMax {
            // Each caller begins as a stranger, so clients must leave room for strangers.
            let sparesStrangers = guests.values.count(where: \.keys.isEmpty) < connectionsMax / 4
            guests.values.filter { !sparesStrangers || !$0.keys.isEmpty }.min { $0.rank < $1.rank }.map(drop)
        }
        let guest = Guest(
            try Connection(channel, bytesMax: Frame.strangerBytesMax) { [weak self] in self?.receive($0, on: $1) })
        guests[ObjectIdentifier(guest.connection)] = guest
        guest.connection.onClose = { [weak self, weak guest] in if let guest { self?.drop(guest) } }
        guest.connection.send([Frame.challenge(guest.challenge).bytes])
    }

    private func drop(_ guest: Guest) {
        guard guests.removeValue(forKey: ObjectIdentifier(guest.connection)) != nil else { return }
        for key in guest.keys { holders[key]?.removeAll { $0 === guest } }
        guest.connection.close()
    }

    // MARK: - Receiving

    private func receive(_ frame: Frame, on connection: Connection) {
        guard let guest = guests[ObjectIdentifier(connection)] else { return }
        switch frame {
        case .hello(let key, let signature): admit(guest, as: key, signature: signature)
        case .message(.checkpoint(let certificate, _)):
            receive(.checkpoint(certificate, exchange(&guest.state, with: [])), from: guest)
        case .message(let message): receive(message, from: guest)
        case .part(let bytes):
            guard let party = guest.party, guest.state.count + bytes.count <= Frame.stateBytesMax else {
                return drop(guest)
            }
            // A party sends one state at a time. The guest that gives way may be a dead connection that has left a state unfinished.
            for other in holders[rules.keys[party]] ?? [] where other !== guest && !other.state.isEmpty { drop(other) }
            guest.state += bytes
        case .challenge: drop(guest)
        }
    }

    private func admit(_ guest: Guest, as key: [UInt8], signature: [UInt8]) {
        let party = rules.keys.firstIndex(of: key)
        guard party != nil || rules.clients.contains(key), !guest.keys.contains(key) else { return }
        guard rules.verify(signature, rules.hello(to: place, answering: guest.challenge), key) else {
            refuse(PublicKey(bytes: key))
            return drop(guest)
        }
        if let others = holders[key], others.count >= Self.connectionsPerKey { drop(others[0]) }
        holders[key, default: []].append(guest)
        guest.keys.insert(key)
        guest.party = guest.party ?? party
        guest.connection.bytesMax = guest.party == nil ? Frame.clientBytesMax : Frame.partyBytesMax
    }

    private func receive(_ message: Message, from guest: Guest) {
        let maySend =
            switch message {
            case .request(let request): guest.party != nil || guest.keys.contains(request.client)
            case .status(let signed, _): guest.party == signed.party
            case .answer: false
            default: guest.party != nil
            }
        guard maySend, inbox.wants(message, from: guest.party), validator.accepts(message) else { return }
        if case .status(let signed, let status) = message { return statuses[signed.party] = status }
        observe(message)
        inbox.add(validator.markingUnlisted(message), from: guest.party)
        if inbox.messages.count == 1 { wake() }
    }

    // MARK: - Sending

    /// Reconnects, and sends a sign of life to all guests.
    func tick() {
        for dialer in dialers.values { dialer.tend() }
        for guest in guests.values where guest.connection.isDrained {
            guest.connection.send([Frame.challenge(guest.challenge).bytes])
        }
    }

    /// Returns the statuses of the parties whose connections have room for a repair.
    func takeNeeds(behind executed: UInt64) -> [PartyLog.Need] {
        exchange(&statuses, with: [:]).filter { dialers[$0.key]?.connection?.isCongested == false }.map {
            PartyLog.Need(
                party: $0, status: $1, takesLarge: paces[$0]?.allowsLarge(for: $1, behind: executed, at: now()) == true)
        }
    }

    /// The places of the parties with which this node has no connection.
    var unreachable: [Int] { dialers.filter { $0.value.connection == nil }.keys.sorted() }

    /// Sends this party's status and its repairs.
    func send(_ round: PartyLog.Round) {
        send(round.outgoing, reachesParties: true)
        for case (let party?, let repair) in Dictionary(grouping: round.outgoing, by: \.party) {
            paces[party]?.noteSent(bytes: repair.map(\.message).bulk, at: now())
        }
    }

    /// - Parameter reachesParties: False sends only the answers, because another node of this party sends the rest.
    func send(_ outgoing: [Outgoing], reachesParties: Bool) {
        for entry in outgoing {
            let receivers =
                if case .answer(let answer) = entry.message {
                    holders[answer.client]?.map(\.connection) ?? []
                } else {
                    dialers.filter { reachesParties && entry.party ?? $0.key == $0.key }.compactMap(\.value.connection)
                }
            guard !receivers.isEmpty else { continue }
            let frames = Frame.encode(entry.message)
            for connection in receivers { connection.send(frames) }
        }
    }

    func close() {
        for dialer in dialers.values { dialer.close() }
        for guest in guests.values { drop(guest) }
    }
}
