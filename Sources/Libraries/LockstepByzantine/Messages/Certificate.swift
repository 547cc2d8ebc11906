import Lockstep

/// A statement with the signatures of several parties.
@Wire
package struct Certificate: Sendable, Hashable, Codable {
    /// The bytes that are counted for a certificate, which has room for about a dozen signatures.
    static var approximateBytes: Int { 1024 }

    package let statement: Statement
    /// The signatures, by the indices of their parties.
    package let signatures: [Int: [UInt8]]

    package init(_ statement: Statement, votes: [Signed]) {
        self.statement = statement
        signatures = votes.reduce(into: [:]) { $0[$1.party] = $1.signature }
    }
}
