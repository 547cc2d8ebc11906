import Distributed
import Lockstep
import LockstepCollections

/// The actor of a process cluster. It records each caller's progress, so that a lost or repeated update is detected.
@Replicated
distributed actor UpdateLedger {
    /// An external effect of a caller's update.
    struct Effect: Codable, Sendable {
        let caller: UInt64
        let sequence: UInt64
    }

    /// The error of an update whose predecessor has not run.
    struct Gap: Error, Codable {}

    /// The error of a long update that has not arrived as it was sent.
    struct Garbled: Error, Codable {}

    private let refusesGaps: Bool
    private var noted = UpdateAccount()
    private var ballast: [UInt8] = []
    private var finishers: [String] = []
    /// Long updates change a few of these entries, so that snapshots are deltas.
    private var attachments = ReplicatedMap<Int, Int>()

    /// - Parameter refusesGaps: True in a group with a canary, where an update in the middle of a pipeline may be
    ///   skipped. A caller that gets a ``Gap`` without having learned of a skip fails.
    init(refusingGaps refusesGaps: Bool, actorSystem: LockstepSystem) {
        self.refusesGaps = refusesGaps
        self.actorSystem = actorSystem
    }

    /// Notes an update of a caller that has the result of the one before.
    ///
    /// - Parameter attempt: Grows when the caller does not know the update's outcome, and sends it again.
    /// - Returns: A digest of all updates so far.
    distributed func note(_ sequence: UInt64, attempt: UInt64, of caller: UInt64) throws -> UInt64 {
        if refusesGaps, sequence > (noted.callers[caller]?.sequence ?? 0) + 1 { throw Gap() }
        return noted.note(sequence, attempt: attempt, of: caller)
    }

    /// Requests an external effect for a caller's update.
    distributed func askForEffect(_ sequence: UInt64, of caller: UInt64) {
        perform(Effect(caller: caller, sequence: sequence))
    }

    /// The result of a caller's last update.
    @Query
    distributed func lastResult(of caller: UInt64) -> UInt64? { noted.callers[caller]?.lastResults.last?.result }

    /// Grows the state by `bytes`, and reserves room for its final size of `all` bytes.
    distributed func fill(_ bytes: Int, of all: Int) {
        ballast.reserveCapacity(all)
        ballast += [UInt8](repeating: 0x5A, count: bytes)
    }

    /// Notes an update that travels in parts. The replicas' hashes show whether all have the same notes in the end.
    distributed func attach(_ bytes: [UInt8]) throws {
        guard bytes == Self.attachment(of: bytes.count) else { throw Garbled() }
        for key in attachments.isEmpty ? 0..<2000 : 0..<0 { attachments[key] = 0 }
        attachments[bytes.count % 3000, default: 0] += bytes.count
        attachments[bytes.count / 7 % 3000] = nil
    }

    /// Returns the argument of ``attach(_:)`` that has a size.
    static func attachment(of size: Int) -> [UInt8] {
        stride(from: 0, to: size, by: 4099).reduce(into: []) { bytes, start in
            bytes += [UInt8](repeating: UInt8(truncatingIfNeeded: start ^ size), count: min(4099, size - start))
        }
    }

    /// Says that a member has made its last update.
    distributed func finish(_ member: String) {
        if !finishers.contains(member) { finishers.append(member) }
    }

    /// The members that have made their last update.
    @Query
    distributed func finished() -> [String] { finishers }

    /// Returns the record of all callers.
    @Query
    distributed func account() -> UpdateAccount { noted }
}
