import Distributed
import Lockstep

/// The actor of `lockstep-lab soak --hosts`. It keeps every update in order, so that each answer can be checked afterwards.
@Replicated
distributed actor Journal {
    private var updates: [UInt64] = []

    /// Appends an update, and returns its position. The first position is 1.
    distributed func append(_ update: UInt64) -> UInt64 {
        updates.append(update)
        return UInt64(updates.count)
    }

    /// Returns the position of the last update.
    @Query
    distributed func lastPosition() -> UInt64 { UInt64(updates.count) }

    /// Returns all updates, in the order in which they ran.
    @Query
    distributed func allUpdates() -> [UInt64] { updates }
}
