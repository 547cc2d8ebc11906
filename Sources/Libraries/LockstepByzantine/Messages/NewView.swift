import Lockstep

/// The message with which a leader begins its view. It holds the view-change messages of a quorum.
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

    /// The view that begins.
    var view: UInt64 { signed.statement.view }

    /// The highest sequence number that the view-change messages prove to be decided. The view proposes only later numbers.
    package var lastDecided: UInt64 { changes.map(\.lastExecuted).max() ?? 0 }

    /// The prepared certificate of the highest view for the number after ``lastDecided``; nil if no party has reported one.
    ///
    /// An earlier view may have decided the batch of this certificate, so the new view must propose that batch again.
    package var certificateToRepropose: Certificate? {
        let sequence = lastDecided + 1
        let certificates = changes.compactMap(\.prepared).filter { $0.statement.sequence == sequence }
        return certificates.max { $0.statement.view < $1.statement.view }
    }
}
