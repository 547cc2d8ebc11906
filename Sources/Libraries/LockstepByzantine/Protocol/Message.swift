import Lockstep

/// A statement with the signature of a party.
@Wire
package struct Signed: Sendable, Hashable, Codable {
    package let statement: Statement
    /// The party's place in the committee.
    package let party: Int
    package let signature: [UInt8]

    package init(_ statement: Statement, party: Int, signature: [UInt8]) {
        self.statement = statement
        self.party = party
        self.signature = signature
    }
}

/// A statement with the signatures of several parties.
@Wire
package struct Certificate: Sendable, Hashable, Codable {
    package let statement: Statement
    /// The signatures, by the places of their parties.
    package let signatures: [Int: [UInt8]]

    package init(_ statement: Statement, votes: [Signed]) {
        self.statement = statement
        signatures = votes.reduce(into: [:]) { $0[$1.party] = $1.signature }
    }
}

/// A client's request. A client's numbers grow, and a request runs only if its number is above those that have run.
@Wire
package struct SignedRequest: Sendable, Hashable, Codable {
    package let client: [UInt8]
    package let number: UInt64
    package let body: [UInt8]
    package var signature: [UInt8] = []

    package init(client: [UInt8], number: UInt64, body: [UInt8]) {
        self.client = client
        self.number = number
        self.body = body
    }

    package var statement: Statement { Statement(.request, sequence: number, digest: Cryptography.hash([0], body)) }

    /// The hash of all fields. It covers the signature, so that a liar cannot spoil a batch without changing its digest.
    package var digest: Digest {
        Cryptography.hash(
            [1, UInt8(clamping: client.count), UInt8(clamping: signature.count)] + client + signature
                + .init(number: number), body)
    }

    var byteCount: Int { 128 + body.count }
}

package typealias Batch = [SignedRequest]

extension Batch {
    package var digest: Digest { Cryptography.hash([2], flatMap(\.digest)) }

    /// The approximate size in bytes, with a certificate.
    var weight: Int { reduce(1024) { $0 + $1.byteCount } }
}

/// A party's report when it enters a view. The statement's sequence number is that of the last batch which the party has run.
@Wire
package struct ViewChange: Sendable, Hashable, Codable {
    package let signed: Signed
    /// The proof that the party's last batch is decided; nil before the first batch.
    package let proof: Certificate?
    /// The prepares of the highest view in which the party has committed to the next batch.
    package let prepared: Certificate?

    package init(_ signed: Signed, proof: Certificate?, prepared: Certificate?) {
        self.signed = signed
        self.proof = proof
        self.prepared = prepared
    }

    package static func digest(ofPrepared prepared: Certificate?) -> Digest {
        Cryptography.hash([3], prepared?.statement.bytes ?? [])
    }
}

/// The beginning of a view, with the reports that justify it.
@Wire
package struct NewView: Sendable, Hashable, Codable {
    package let signed: Signed
    package let changes: [ViewChange]

    package init(_ signed: Signed, changes: [ViewChange]) {
        self.signed = signed
        self.changes = changes
    }

    package static func digest(of changes: [ViewChange]) -> Digest {
        Cryptography.hash([4], changes.flatMap { [UInt8(clamping: $0.signed.party)] + $0.signed.statement.bytes })
    }

    /// The last sequence number that is known to be decided. The view proposes only later numbers.
    package var floor: UInt64 { changes.map(\.signed.statement.sequence).max() ?? 0 }

    /// The prepares of the batch that may be decided after ``floor``, so that the view must propose it again.
    package var required: Certificate? {
        changes.compactMap(\.prepared).filter { [floor] in $0.statement.sequence == floor + 1 }.max {
            $0.statement.view < $1.statement.view
        }
    }
}

/// A party's progress, from which the other parties see what it lacks.
@Wire
package struct Status: Sendable, Hashable, Codable {
    package var view: UInt64
    package var isActive: Bool
    package var executed: UInt64
    package var hasProposal: Bool
    /// The last checkpoint for which the party needs no more votes.
    package var stable: UInt64
    /// The last wish that the party knows of each party.
    package var wishes: [UInt64]
    /// A bit for each party against which the party has evidence.
    package var convicted: UInt64
    /// True if the party has run a batch since its last status, so that messages on their way may be all that it lacks.
    package var isMoving: Bool

    package var statement: Statement {
        let flags = [isActive, hasProposal, isMoving].map { $0 ? UInt8(1) : 0 }
        return Statement(
            .status, view: view, sequence: executed,
            digest: Cryptography.hash([5] + flags, ([stable, convicted] + wishes).flatMap([UInt8].init(number:))))
    }
}

/// A party's reply to one request. One signature covers the replies of a whole batch, as the root of a Merkle tree (RFC 6962).
@Wire
package struct Answer: Sendable, Hashable, Codable {
    package let client: [UInt8]
    package let request: Digest
    /// Nil if the request could not be decoded, or its reply could not be encoded.
    package var reply: [UInt8]?
    /// The siblings from the leaf up to the root.
    var path: [Digest]
    package var signed: Signed

    private static func leaf(_ request: Digest, _ reply: [UInt8]?) -> Digest {
        Cryptography.hash([6, reply == nil ? 0 : 1, UInt8(clamping: request.count)] + request, reply ?? [])
    }

    /// The children are hashed in ascending order, so a path needs no directions.
    private static func parent(_ one: Digest, _ other: Digest) -> Digest {
        Cryptography.hash([7], one.lexicographicallyPrecedes(other) ? one + other : other + one)
    }

    /// The root that the reply and its path lead to.
    var root: Digest { path.reduce(Self.leaf(request, reply), Self.parent) }

    package static func make(
        _ replies: [(client: [UInt8], request: Digest, reply: [UInt8]?)], sign: (Statement) -> Signed
    ) -> [Answer] {
        guard !replies.isEmpty else { return [] }
        var levels = [replies.map { leaf($0.request, $0.reply) }]
        while let level = levels.last, level.count > 1 {
            levels.append(
                stride(from: 0, to: level.count, by: 2).map {
                    $0 + 1 < level.count ? parent(level[$0], level[$0 + 1]) : level[$0]
                })
        }
        let signed = sign(Statement(.result, digest: levels[levels.count - 1][0]))
        return replies.enumerated().map { index, entry in
            let path = levels.enumerated().compactMap { height, level in
                index >> height ^ 1 < level.count ? level[index >> height ^ 1] : nil
            }
            return Answer(client: entry.client, request: entry.request, reply: entry.reply, path: path, signed: signed)
        }
    }
}

/// A message between two parties, or between a party and a client. `docs/internals/byzantine.md` has the rules.
@Wire
package enum Message: Sendable, Hashable, Codable {
    case request(SignedRequest)
    case answer(Answer)
    case proposal(Signed, Batch)
    /// A proposal with a client that the receiver does not list. It is never sent. The log keeps this verdict, because the list may change.
    case unlistedProposal(Signed, Batch)
    /// A prepare, a commit, a checkpoint or a wish. A prepare comes with the proposal that it accepts, which exposes a leader who lies.
    case vote(Signed, proposal: Signed?)
    /// The batch is the one that the party has prepared.
    case viewChange(ViewChange, Batch)
    case newView(NewView)
    /// A batch with the commits that have decided it.
    case decision(Certificate, Batch)
    /// An encoded state with the votes that vouch for it.
    case checkpoint(Certificate, [UInt8])
    case evidence(Evidence)
    case status(Signed, Status)
}

/// A message with its receivers.
@Wire
package struct Outgoing: Sendable, Codable {
    package let message: Message
    /// The place of the receiving party; nil for all other parties. An answer goes to its client.
    package let party: Int?

    package init(_ message: Message, to party: Int? = nil) {
        self.message = message
        self.party = party
    }
}

extension Statement {
    /// The fields in a fixed layout.
    var bytes: [UInt8] {
        [kind.rawValue] + .init(number: view) + .init(number: sequence) + [UInt8(clamping: digest.count)] + digest
    }
}
