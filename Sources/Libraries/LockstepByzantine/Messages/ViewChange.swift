import Lockstep

/// The message in which a party that enters a view tells the leader what it has executed and prepared.
@Wire
package struct ViewChange: Sendable, Hashable, Codable {
    package let signed: Signed
    /// The proof that the party's last batch is decided; nil before the first batch.
    package let proof: Certificate?
    /// The prepares for the next batch, from the highest view in which the party has sent a commit for that batch.
    package let prepared: Certificate?

    package init(_ signed: Signed, proof: Certificate?, prepared: Certificate?) {
        self.signed = signed
        self.proof = proof
        self.prepared = prepared
    }

    /// The view that the party has entered.
    var view: UInt64 { signed.statement.view }

    /// The sequence number of the last batch that the party has executed.
    var lastExecuted: UInt64 { signed.statement.sequence }

    /// Returns the digest by which the party's signature covers its prepared certificate.
    package static func digest(ofPrepared prepared: Certificate?) -> Digest {
        Cryptography.hash([3], prepared?.statement.bytes ?? [])
    }
}
