import Distributed
import Lockstep

/// The actor of a fleet. It records each caller's progress, so that a lost or repeated update is detected.
@Replicated
distributed actor FleetLedger {
    /// An external effect of a caller's update.
    struct Effect: Codable, Sendable {
        let caller: UInt64
        let sequence: UInt64
    }

    /// The error of an update whose predecessor has not run.
    struct Gap: Error, Codable {}

    private let refusesGaps: Bool
    private var noted = FleetAccount()
    private var ballast: [UInt8] = []
    private var finishers: [String] = []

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
    distributed func askForEffect(_ sequence: UInt64, of caller: UInt64) throws {
        try perform(Effect(caller: caller, sequence: sequence))
    }

    /// The result of a caller's last update.
    @Query
    distributed func lastResult(of caller: UInt64) -> UInt64? { noted.callers[caller]?.lastResults.last?.result }

    /// Grows the state by `bytes`, and reserves room for its final size of `all` bytes.
    distributed func fill(_ bytes: Int, of all: Int) {
        ballast.reserveCapacity(all)
        ballast.append(contentsOf: repeatElement(0x5A, count: bytes))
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
    distributed func account() -> FleetAccount { noted }
}
