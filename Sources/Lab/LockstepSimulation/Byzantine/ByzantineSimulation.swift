import Lockstep
import LockstepByzantine
import LockstepCoreTesting

/// A machine whose replies show the order of all requests before them.
struct OrderHash: AgreedMachine, Equatable {
    var hash: UInt64 = 0
    var requests: Set<UInt64> = []
    var hasRepeated = false
    var hasServedStranger = false

    mutating func apply(_ request: UInt64, from client: PublicKey) -> UInt64 {
        hasRepeated = hasRepeated || !requests.insert(request).inserted
        hasServedStranger = hasServedStranger || request & 7 == ByzantineSimulation.stranger
        hash = (hash ^ request) &* 0x100_0000_01B3 &+ 1
        return hash
    }
}

/// Runs the real parties, validators and tallies beside a ``Liar``, over a network that loses, repeats and delays messages for any time.
///
/// Honest parties must never decide two batches for one number, run a request twice, or be convicted. A client must accept only true replies.
/// When the network has become timely, every request must be answered, and all honest parties must reach one state.
package final class ByzantineSimulation {
    package struct Result {
        package let violation: Violation?
        package let trace: [String]
        /// The number of requests that were answered.
        package let answerCount: Int
        /// The number of messages that the network has delivered.
        package let eventCount: Int
        /// The number of liars against which an honest party has evidence.
        package let convictionCount: Int
    }

    private final class Honest {
        var agreement: Agreement
        var context: PartyContext
        var validator: Validator
        var statuses: [Int: Status] = [:]
        var reported: UInt64 = 0

        init(_ context: PartyContext, _ parameters: CommitteeParameters) throws {
            agreement = try Agreement(OrderHash())
            self.context = context
            validator = Validator(parameters)
        }
    }

    private static let clientCount = 3
    /// The liars' own client, which a party may add or remove at each restart.
    static let accomplice = 3
    /// A client that no party lists.
    static let stranger = 4

    private var random: SeededRandom
    private let parameters: CommitteeParameters
    private let injectedBug: ByzantineBug?
    private let isTraced: Bool
    private let partyCount: Int
    private var parties: [Int: Honest] = [:]
    private var liar: Liar
    /// The messages on their way. The receiver is a party's place, or -1 for the clients.
    private var network: [(to: Int, message: Message)] = []
    /// A bit for each kind of message that each party does not get at present.
    private var deaf: [UInt32]
    /// In some runs, one honest party alone learns of the decisions of the first views. That is the hardest case for a later view.
    private var secret: (knower: Int, lastView: UInt64)?
    private var tallies = [Tally?](repeating: nil, count: clientCount)
    private let clientValidator: Validator
    private var requestCount: UInt64 = 0
    private var decided: [UInt64: Digest] = [:]
    /// The replies that honest parties have given.
    private var replies: [Digest: [UInt8]?] = [:]
    private var answerCount = 0
    private var eventCount = 0
    private var violation: Violation?
    private var trace: [String] = []

    package init(seed: UInt64, injectedBug: ByzantineBug? = nil, isTraced: Bool = false) {
        var random = SeededRandom(seed: seed)
        partyCount = injectedBug == nil && random.oneIn(8) ? random.pick([5, 7]) : 4
        let committee = Committee(
            "simulated", parties: (0..<partyCount).map { .init("\($0)", key: PublicKey(bytes: [UInt8($0)]), at: []) },
            clients: Set((0...Self.accomplice).map { PublicKey(bytes: [100 + UInt8($0)]) }))
        var parameters = CommitteeParameters(committee)
        parameters.verify = { signature, text, key in signature == Self.signature(of: text, by: key) }
        parameters.injectedBug = injectedBug
        parameters.viewChangeTimeoutTicks = random.pick([4, 8])
        parameters.checkpointInterval = UInt64(random.pick([1, 1, 3, 64]))
        parameters.window = UInt64(random.pick([1, 4]))
        let liars = Array(
            random.shuffled(Array(0..<partyCount)).prefix(injectedBug == .oneLiar ? 2 : committee.tolerance))
        liar = Liar(
            contexts: liars.map { Self.context($0, parameters) }, places: liars, among: partyCount, parameters,
            seed: random.next())
        self.random = random
        self.parameters = parameters
        self.injectedBug = injectedBug
        self.isTraced = isTraced
        deaf = Array(repeating: 0, count: partyCount)
        clientValidator = Validator(parameters)
        for place in 0..<partyCount where !liars.contains(place) {
            parties[place] = try? Honest(Self.context(place, parameters), parameters)
        }
        note("the liars are \(liars) of \(partyCount) parties")
    }

    /// A signature that is quick. The liar calls this function only with its own keys.
    static func signature(of text: [UInt8], by key: [UInt8]) -> [UInt8] {
        Array(Cryptography.hash(key, text).prefix(8))
    }

    private static func context(_ place: Int, _ parameters: CommitteeParameters) -> PartyContext {
        PartyContext(parameters, index: place, machine: OrderHash()) { signature(of: $0, by: [UInt8(place)]) }
    }

    package func run() -> Result {
        let honest = parties.keys.sorted()
        if random.oneIn(2) { secret = (random.pick(honest), UInt64(random.pick(0...1))) }
        for _ in 0..<random.pick([300, 1000, 2000]) where violation == nil {
            switch random.pick(0...199) {
            case 0..<3: if secret == nil { deafen() }
            case 3..<12: submit(by: random.pick(0...Self.clientCount - 1), to: honest.filter { _ in !random.oneIn(4) })
            case 12: restart(random.pick(honest))
            case 13..<30: tick(random.pick(honest))
            case 30..<45: post(liar.act())
            default: deliver(isTimely: false)
            }
        }
        settle(honest)
        let convicted = parties.values.reduce(into: Set<Int>()) { $0.formUnion($1.agreement.evidence.keys) }
        return Result(
            violation: violation, trace: trace, answerCount: answerCount, eventCount: eventCount,
            convictionCount: convicted.count)
    }

    /// Makes the network timely. The liar goes on, or falls silent.
    private func settle(_ honest: [Int]) {
        note("the network is timely")
        let isLying = random.oneIn(2)
        deaf = deaf.map { _ in 0 }
        secret = nil
        liar.isSilent = !isLying
        for client in tallies.indices { submit(by: client, to: honest) }
        for round in 0..<20_000 where violation == nil {
            while !network.isEmpty, violation == nil { deliver(isTimely: true) }
            let machines = honest.compactMap { parties[$0]?.context.executor.machine as? OrderHash }
            if tallies.allSatisfy({ $0 == nil }), machines.allSatisfy({ $0 == machines[0] }) { return }
            if round.isMultiple(of: 3) {
                for client in tallies.indices where tallies[client] != nil { submit(by: client, to: honest) }
            }
            if isLying { post(liar.act()) }
            honest.forEach(tick)
        }
        fail(.progress, "The network is timely, and a request has no answer or the honest parties differ.")
    }

    private func note(_ text: @autoclosure () -> String) { if isTraced { trace.append(text()) } }

    private func fail(_ property: Violation.Property, _ sentence: String) {
        violation = violation ?? Violation(property, sentence)
        note(sentence)
    }

    // MARK: - Events

    private func deafen() {
        for place in deaf.indices {
            deaf[place] = random.pick([
                0, 0, .max, UInt32(truncatingIfNeeded: random.next()), Message.commitBits, Message.commitBits,
            ])
        }
        note("the parties miss the kinds \(deaf.map { String($0 & 0xFFFFF, radix: 2) })")
    }

    /// Sends a client's request to some parties, after making one if the client has none.
    private func submit(by client: Int, to receivers: [Int]) {
        if tallies[client] == nil {
            requestCount += 1
            tallies[client] = Tally(Self.request(requestCount, by: client, parameters))
        }
        guard let request = tallies[client]?.request else { return }
        network += receivers.map { ($0, .request(request)) }
        post(liar.hear(.request(request), from: nil))
    }

    static func request(_ number: UInt64, by client: Int, _ parameters: CommitteeParameters) -> SignedRequest {
        var request = SignedRequest(
            client: [100 + UInt8(client)], number: number,
            body: (try? WireWriter.bytes(of: number << 3 | UInt64(client))) ?? [])
        request.signature = signature(of: parameters.text(of: request.statement), by: request.client)
        return request
    }

    /// Loads a party from the encoding of its state, as its node would.
    private func restart(_ place: Int) {
        guard let party = parties[place],
            let loaded: Agreement = try? WireReader.value(in: WireWriter.bytes(of: party.agreement))
        else {
            return fail(.nothingLost, "The state of party \(place) cannot be loaded.")
        }
        note("party \(place) restarts")
        party.agreement = loaded
        party.context = Self.context(place, parameters)
        var parameters = parameters
        if injectedBug == nil, random.oneIn(2) { parameters.clients.remove([100 + UInt8(Self.accomplice)]) }
        party.validator = Validator(parameters)
        if injectedBug == .durableVotes { party.agreement.forgetVotes() }
        step(place, [], ticks: false)
    }

    private func tick(_ place: Int) {
        guard let party = parties[place] else { return }
        var outgoing = [
            Outgoing(
                party.agreement.status(
                    after: exchange(&party.reported, with: party.agreement.lastExecuted), party.context))
        ]
        for (other, status) in exchange(&party.statuses, with: [:]).sorted(by: { $0.key < $1.key }) {
            outgoing += party.agreement.retransmissions(to: other, with: status, party.context).map {
                Outgoing($0, to: other)
            }
        }
        send(outgoing, from: place)
        if party.agreement.needsTicks(party.context) { step(place, [], ticks: true) }
    }

    private func post(_ messages: [(to: Int, message: Message)]) {
        network += messages.filter { $0.to < 0 || parties[$0.to] != nil }
    }

    private func deliver(isTimely: Bool) {
        guard !network.isEmpty else { return }
        eventCount += 1
        // Most messages arrive nearly in order, and some much later.
        let index = isTimely ? 0 : random.pick(0...(random.oneIn(5) ? network.count : min(network.count, 6)) - 1)
        let (receiver, message) = !isTimely && random.oneIn(50) ? network[index] : network.remove(at: index)
        guard let party = parties[receiver] else { return accept(message) }
        guard deaf[receiver] & message.bit == 0, party.validator.accepts(message) else { return }
        if let secret, receiver != secret.knower, message.bit & Message.commitBits != 0 {
            guard case .vote(let signed, _) = message, signed.statement.view > secret.lastView else { return }
        }
        if case .status(let signed, let status) = message {
            if signed.party != receiver { party.statuses[signed.party] = status }
            return
        }
        note("party \(receiver) gets \(message.summary)")
        step(receiver, [party.validator.markingUnlisted(message)], ticks: false)
    }

    private func step(_ place: Int, _ messages: [Message], ticks: Bool) {
        guard let party = parties[place] else { return }
        let before = party.agreement.lastExecuted
        do { try party.agreement.step(messages, ticks: ticks, party.context) } catch {
            fail(.nothingLost, "Party \(place) has failed: \(error)")
        }
        for decision in party.agreement.log.suffix(Int(party.agreement.lastExecuted - before)) {
            let statement = decision.certificate.statement
            note("party \(place) decides the \(statement)")
            let earlier = decided.updateValue(statement.digest, forKey: statement.sequence)
            if let earlier, earlier != statement.digest {
                fail(
                    .totalOrder,
                    "Party \(place) has decided another batch as number \(statement.sequence) than an honest party before."
                )
            }
        }
        if party.agreement.lastExecuted > decided.count {
            fail(.integrity, "Party \(place) has a state that no honest party has reached.")
        }
        if (party.context.executor.machine as? OrderHash)?.hasRepeated == true {
            fail(.exactlyOnce, "Party \(place) has run a request twice.")
        }
        if (party.context.executor.machine as? OrderHash)?.hasServedStranger == true {
            fail(.integrity, "Party \(place) has run a request of a client that no party lists.")
        }
        // An injected bug breaks a party's own rules on purpose. The checks above must show the harm that follows.
        if injectedBug == nil { checkOwnRules(of: party, at: place) }
        send(exchange(&party.context.outbox, with: []), from: place)
    }

    private func checkOwnRules(of party: Honest, at place: Int) {
        if let accused = party.agreement.evidence.keys.filter({ parties[$0] != nil }).min() {
            fail(.integrity, "Party \(place) has evidence against the honest party \(accused).")
        }
        do {
            try party.agreement.checkInvariants(party.context)
        } catch {
            fail(.integrity, "Party \(place) has broken an invariant: \(error)")
        }
    }

    private func send(_ outgoing: [Outgoing], from sender: Int) {
        for entry in outgoing {
            if case .answer(let answer) = entry.message {
                let earlier = replies.updateValue(answer.reply, forKey: answer.request)
                if let earlier, earlier != answer.reply {
                    fail(.equalReplicas, "Party \(sender) has given another reply than an honest party before.")
                }
                network.append((-1, entry.message))
                continue
            }
            post((entry.party.map { [$0] } ?? (0..<partyCount).filter { $0 != sender }).map { ($0, entry.message) })
            post(liar.hear(entry.message, from: sender))
        }
    }

    private func accept(_ message: Message) {
        guard case .answer(let answer) = message, clientValidator.accepts(message) else { return }
        for client in tallies.indices where tallies[client]?.add(answer, parameters) == true {
            if replies[answer.request] != .some(answer.reply) {
                fail(.integrity, "Client \(client) has accepted a reply that no honest party gave.")
            }
            tallies[client] = nil
            answerCount += 1
        }
    }
}

extension Message {
    /// The kinds by which a party learns that a batch is decided.
    fileprivate static let commitBits: UInt32 = 1 << UInt32(Statement.Kind.commit.rawValue) | 1 << 10 | 1 << 11

    fileprivate var bit: UInt32 {
        switch self {
        case .request, .answer, .unlistedProposal: 1
        case .proposal(let signed, _), .vote(let signed, _), .status(let signed, _):
            1 << UInt32(signed.statement.kind.rawValue)
        case .viewChange: 1 << UInt32(Statement.Kind.viewChange.rawValue)
        case .newView: 1 << UInt32(Statement.Kind.newView.rawValue)
        case .decision: 1 << 10
        case .checkpoint: 1 << 11
        case .evidence: 1 << 12
        }
    }

    fileprivate var summary: String {
        switch self {
        case .request(let request): "the request \(request.number)"
        case .proposal(let signed, _), .vote(let signed, _): "the \(signed.statement) from \(signed.party)"
        case .viewChange(let change, _): "the \(change.signed.statement) from \(change.signed.party)"
        case .newView(let newView): "the new view \(newView.signed.statement.view) above number \(newView.lastDecided)"
        case .decision(let certificate, _), .checkpoint(let certificate, _):
            "a certificate of the \(certificate.statement)"
        case .evidence(let evidence): "evidence against \(evidence.first.party)"
        case .answer, .status, .unlistedProposal: "a message"
        }
    }
}

extension SimulationCampaign {
    /// Runs of Byzantine agreement.
    package init(byzantineSeeds seeds: Range<UInt64>, injectedBug: ByzantineBug?) {
        self.init(seeds: seeds) { seed in
            let result = ByzantineSimulation(seed: seed, injectedBug: injectedBug).run()
            return Outcome(
                violation: result.violation, deliveryCount: result.answerCount, eventCount: result.eventCount)
        }
    }
}
