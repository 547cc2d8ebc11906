import Lockstep
import LockstepByzantine
import LockstepCoreTesting

/// The lying parties of a simulation, which act together and read all messages. They equivocate, stay silent, replay, forge signatures and
/// certificates, and begin views with reports of their own choice.
struct Liar {
    typealias Post = [(to: Int, message: Message)]

    var isSilent = false
    private let contexts: [PartyContext]
    private let places: [Int]
    private let partyCount: Int
    private let parameters: CommitteeParameters
    private var random: SeededRandom
    /// One in this many chances to support an honest party's vote is passed over.
    private let reticence: Int
    /// True if the liar acts only when it can begin a view, so that it is not convicted before.
    private let lurks: Bool
    private var heard: [Message] = []
    private var requests: [SignedRequest] = []
    private var batches: [Digest: Batch] = [:]
    private var votes: [Statement: [Signed]] = [:]
    private var changes: [UInt64: [ViewChange]] = [:]
    /// The view and the last batch of each honest party, as far as its messages show.
    private var positions: [Int: (view: UInt64, executed: UInt64)] = [:]
    private var ownRequests: UInt64 = 0

    init(
        contexts: [PartyContext], places: [Int], among partyCount: Int, _ parameters: CommitteeParameters, seed: UInt64
    ) {
        self.contexts = contexts
        self.places = places
        self.partyCount = partyCount
        self.parameters = parameters
        random = SeededRandom(seed: seed)
        lurks = seed.isMultiple(of: 3)
        reticence = random.pick([1, 2, 5, 1000, 1000])
    }

    /// Learns from a message, and perhaps tells its sender whatever moves that party on.
    mutating func hear(_ message: Message, from sender: Int?) -> Post {
        if heard.count < 400 { heard.append(message) } else { heard[random.pick(0...399)] = message }
        var post: Post = []
        switch message {
        case .request(let request):
            requests = requests.suffix(5) + [request]
            let lie = Reply(client: request.client, request: request.digest, body: [UInt8(random.pick(0...1))])
            if random.oneIn(3) {
                post += contexts.flatMap { Answer.make([lie], sign: $0.sign) }.map { (-1, .answer($0)) }
            }
        case .proposal(let signed, let batch): batches[signed.statement.digest] = batch
        case .vote(let signed, _):
            let statement = signed.statement
            if votes[statement]?.contains(signed) != true { votes[statement, default: []].append(signed) }
            guard let sender, !random.oneIn(reticence) else { break }
            let kinds = statement.kind == .prepare && random.oneIn(2) ? [.prepare, .commit] : [statement.kind]
            for kind in kinds {
                let echo = Statement(kind, view: statement.view, sequence: statement.sequence, digest: statement.digest)
                post += contexts.map { (sender, .vote($0.sign(echo), proposal: nil)) }
            }
        case .viewChange(let change, _):
            let view = change.signed.statement.view
            if changes[view]?.contains(change) != true { changes[view, default: []].append(change) }
            if let sender { positions[sender] = (view, change.signed.statement.sequence) }
            let leadsView = places.contains(parameters.leader(of: view))
            let canBeginView = leadsView && changes[view, default: []].count >= 2
            if lurks ? canBeginView : random.oneIn(2) {
                post += leadsView ? beginView(view) : reports(in: view)
            }
        case .status(let signed, let status): positions[signed.party] = (status.view, status.executed)
        default: break
        }
        return isSilent ? [] : post
    }

    /// Tries something against one honest party.
    mutating func act() -> Post {
        guard !lurks, !isSilent else { return [] }
        let victim = random.pick((0..<partyCount).filter { !places.contains($0) })
        let (view, executed) = positions[victim] ?? (0, 0)
        let context = random.pick(contexts)
        switch random.pick(0...15) {
        case 0..<5: return propose(in: view, as: executed + 1, to: victim)
        case 5: return makeBatch().suffix(1).map { (victim, .request($0)) }
        case 6: return heard.isEmpty ? [] : [(victim, random.pick(heard))]
        case 7:
            let wish = Statement(.wish, view: random.pick([view + 1, view + 2, (1 << 62) - 1, .max]))
            return [(victim, .vote(context.sign(wish), proposal: nil))]
        case 8, 9: return beginView(view + UInt64(random.pick(0...1)))
        case 10: return reports(in: view)
        case 11:
            let batch = makeBatch()
            let statement = Statement(.commit, view: view, sequence: executed + 1, digest: batch.digest)
            return [(victim, .decision(fabricate(statement), batch))]
        case 12:
            guard let state = try? Executor(OrderHash(hash: random.next())).encoded() else { return [] }
            let statement = Statement(
                .checkpoint, sequence: executed + UInt64(random.pick(1...9)), digest: Executor.digest(ofState: state))
            return [(victim, .checkpoint(fabricate(statement), state))]
        case 13:
            // A slander: the signatures are the liar's, under the victim's name.
            let forged = [makeBatch(), makeBatch()].map { batch in
                let signed = context.sign(Statement(.prepare, view: view, sequence: executed + 1, digest: batch.digest))
                return Signed(signed.statement, party: victim, signature: signed.signature)
            }
            return (0..<partyCount).map { ($0, .evidence(Evidence(forged[0], forged[1]))) }
        default:
            // A decision that the liar can prove, and tells one party alone.
            let known = certificates(.commit, at: executed + 1)
            return known.suffix(1).compactMap { proof in
                batches[proof.statement.digest].map { (victim, .decision(proof, $0)) }
            }
        }
    }

    /// Returns a batch of valid requests, which may be old, or of the liar's own client.
    private mutating func makeBatch() -> Batch {
        ownRequests += 1
        let client = random.oneIn(10) ? ByzantineSimulation.stranger : ByzantineSimulation.accomplice
        let batch =
            requests.filter { _ in random.oneIn(2) } + [
                ByzantineSimulation.request(ownRequests, by: client, parameters)
            ]
        batches[batch.digest] = batch
        return batch
    }

    private mutating func propose(in view: UInt64, as sequence: UInt64, to victim: Int) -> Post {
        let context = places.firstIndex(of: parameters.leader(of: view)).map { contexts[$0] } ?? contexts[0]
        let former = certificates(.prepare, at: sequence).compactMap { batches[$0.statement.digest] }
        let batch = former.isEmpty || random.oneIn(2) ? makeBatch() : random.pick(former)
        let message = Message.proposal(
            context.sign(Statement(.proposal, view: view, sequence: sequence, digest: batch.digest)), batch)
        return (0..<partyCount).filter { $0 == victim || !random.oneIn(3) }.map { ($0, message) }
    }

    /// Returns the true certificates that the liar can put together, in the order of their views.
    private func certificates(_ kind: Statement.Kind, at sequence: UInt64) -> [Certificate] {
        votes.filter {
            $0.key.kind == kind && $0.key.sequence == sequence
                && $0.value.count + contexts.count >= parameters.threshold(of: kind)
        }
        .sorted { ($0.key.view, $0.key.description) < ($1.key.view, $1.key.description) }
        .map { statement, votes in Certificate(statement, votes: votes + contexts.map { $0.sign(statement) }) }
    }

    /// Returns a certificate with too few signatures, or with signatures that are forged.
    private mutating func fabricate(_ statement: Statement) -> Certificate {
        let own = contexts.map { $0.sign(statement) }
        let forged = (0..<partyCount).map { Signed(statement, party: $0, signature: own[0].signature) }
        return Certificate(statement, votes: random.oneIn(2) ? own : forged + own)
    }

    /// Returns a report that hides what the liar knows, shows an old or a secret certificate, or is made up.
    private mutating func report(by context: PartyContext, in view: UInt64) -> (ViewChange, Batch) {
        let most = positions.values.map(\.executed).max() ?? 0
        var proof = random.oneIn(2) ? nil : certificates(.commit, at: most + UInt64(random.pick(0...1))).first
        if random.oneIn(3) { proof = certificates(.checkpoint, at: most).first }
        if random.oneIn(10) { proof = fabricate(Statement(.commit, sequence: most + 5, digest: makeBatch().digest)) }
        let executed = proof?.statement.sequence ?? 0
        var prepared = random.oneIn(2) ? nil : certificates(.prepare, at: executed + 1).first
        if random.oneIn(4) {
            prepared = fabricate(
                Statement(.prepare, view: max(view, 1) - 1, sequence: executed + 1, digest: makeBatch().digest))
        }
        let statement = Statement(
            .viewChange, view: view, sequence: executed, digest: ViewChange.digest(ofPrepared: prepared))
        return (
            ViewChange(context.sign(statement), proof: proof, prepared: prepared),
            prepared.flatMap { batches[$0.statement.digest] } ?? []
        )
    }

    private mutating func reports(in view: UInt64) -> Post {
        contexts.map { context in
            let (change, batch) = report(by: context, in: view)
            return (parameters.leader(of: view), .viewChange(change, batch))
        }
    }

    /// Begins a view with the honest reports that know least, which may be too few, and proposes at once.
    private mutating func beginView(_ view: UInt64) -> Post {
        let context = places.firstIndex(of: parameters.leader(of: view)).map { contexts[$0] } ?? contexts[0]
        let honest = (changes[view] ?? []).sorted {
            ($0.signed.statement.sequence, $0.prepared == nil ? 0 : 1) < (
                $1.signed.statement.sequence, $1.prepared == nil ? 0 : 1
            )
        }
        let chosen = contexts.map { report(by: $0, in: view).0 } + honest.prefix(random.pick(1...partyCount - 2))
        let newView = NewView(
            context.sign(Statement(.newView, view: view, digest: NewView.digest(of: chosen))), changes: chosen)
        let receivers = (0..<partyCount).filter { _ in !random.oneIn(4) }
        let sequence = (positions.values.map(\.executed).min() ?? 0) + 1
        return receivers.map { ($0, .newView(newView)) } + propose(in: view, as: sequence, to: receivers.first ?? 0)
    }
}
