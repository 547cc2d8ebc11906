import Lockstep

/// A claim that a party or a client signs.
@Wire
public struct Statement: Sendable, Hashable, Codable, CustomStringConvertible {
    /// The meaning of a statement.
    public enum Kind: UInt8, Sendable, Codable {
        /// A client asks for a request to run.
        case request
        /// The leader of a view proposes a batch for a sequence number: the pre-prepare message of PBFT.
        case proposal
        /// A party accepts a proposal.
        case prepare
        /// A party knows that a quorum has accepted a proposal.
        case commit
        /// A party has a state after a sequence number.
        case checkpoint
        /// A party wants to go on to a view.
        case wish
        /// A party has entered a view, and reports its last batch and the batch that it has prepared.
        case viewChange
        /// The leader of a view begins it with the reports of a quorum.
        case newView
        /// A party vouches for replies.
        case result
        /// A party says how far it is.
        case status
        /// A party or a client proves its key to a connection.
        case hello
    }

    /// The meaning of the statement.
    public let kind: Kind
    /// The view, whose leader is the party at this number modulo the number of parties.
    public let view: UInt64
    /// The number of a batch, counted from 1.
    public let sequence: UInt64
    /// The SHA-256 hash of the batch, the state or the report that the statement is about.
    public let digest: [UInt8]

    package init(_ kind: Kind, view: UInt64 = 0, sequence: UInt64 = 0, digest: Digest = []) {
        self.kind = kind
        self.view = view
        self.sequence = sequence
        self.digest = digest
    }

    /// The statement as text, such as `proposal of 3fa2b1c0 as number 7 in view 0`.
    public var description: String {
        "\(kind) of \(Array(digest.prefix(4)).hexadecimal) as number \(sequence) in view \(view)"
    }

    /// Returns true if no honest party signs both statements.
    package func contradicts(_ other: Statement) -> Bool {
        guard kind == other.kind, view == other.view, self != other else { return false }
        return switch kind {
        case .proposal, .prepare, .commit: sequence == other.sequence
        case .viewChange, .newView: true
        // A replay signs a checkpoint again, and a new release may encode the machine differently.
        case .checkpoint, .request, .wish, .result, .status, .hello: false
        }
    }
}

extension Statement {
    /// The fields in a fixed layout.
    var bytes: [UInt8] {
        [kind.rawValue] + .init(number: view) + .init(number: sequence) + [UInt8(clamping: digest.count)] + digest
    }
}
