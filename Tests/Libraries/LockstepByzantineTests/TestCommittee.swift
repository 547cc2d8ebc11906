@testable import LockstepByzantine

/// The keys of four parties and of some clients, with which a test makes any message.
struct TestCommittee {
    let keys: [PrivateKey]
    let clients: [PrivateKey]
    let committee: Committee
    var parameters: CommitteeParameters

    init() throws {
        keys = (0..<4).map { _ in PrivateKey() }
        clients = (0..<30).map { _ in PrivateKey() }
        committee = Committee(
            "test", parties: keys.enumerated().map { .init("p\($0)", key: $1.publicKey, at: []) },
            clients: Set(clients.map(\.publicKey)))
        parameters = CommitteeParameters(committee)
    }

    func context(_ place: Int) -> PartyContext {
        PartyContext(parameters, index: place, machine: Ledger(), sign: Cryptography.signing(with: keys[place]))
    }

    func request(_ number: UInt64, of client: Int) -> SignedRequest {
        var request = SignedRequest(client: clients[client].publicKey.bytes, number: number, body: [])
        request.signature = Cryptography.signing(with: clients[client])(parameters.text(of: request.statement))
        return request
    }

    func vote(_ statement: Statement, by place: Int) -> Message { .vote(context(place).sign(statement), proposal: nil) }

    func certificate(_ statement: Statement) -> Certificate {
        Certificate(statement, votes: [0, 2, 3].map { context($0).sign(statement) })
    }

    func decision(_ sequence: UInt64, _ batch: Batch) -> Message {
        .decision(certificate(Statement(.commit, sequence: sequence, digest: batch.digest)), batch)
    }

    /// Returns the first party's signature of a batch as number 1.
    func proposal(_ batch: Batch, in view: UInt64 = 0) -> Signed {
        context(0).sign(Statement(.proposal, view: view, sequence: 1, digest: batch.digest))
    }
}
