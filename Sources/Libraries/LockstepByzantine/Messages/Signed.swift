import Lockstep

/// A statement with the signature of a party.
@Wire
package struct Signed: Sendable, Hashable, Codable {
    package let statement: Statement
    /// The party's index in the committee.
    package let party: Int
    package let signature: [UInt8]

    package init(_ statement: Statement, party: Int, signature: [UInt8]) {
        self.statement = statement
        self.party = party
        self.signature = signature
    }
}
