/// The numbers of a replica that can be read without hashing or copying its state.
struct ReplicaFigures: Sendable {
    var updates: UInt64 = 0
    var queries = 0
    var slowUpdates = 0
    var divergence: Divergence?
    var locks: [LockStatus] = []
}

/// A lock, a semaphore or an election that is held.
package struct LockStatus: Sendable, Equatable {
    /// The limits of the locks that a group reports, and of the names in each list of a lock.
    package static let (countMax, namesMax) = (100, 20)

    let name: String
    let capacity: Int
    let holders: [String]
    let waiters: [String]
    /// The number of waiters, including those beyond ``namesMax``.
    let waiting: Int

    package init(name: String, capacity: Int, holders: [String], waiters: [String], waiting: Int) {
        (self.name, self.capacity) = (name, capacity)
        (self.holders, self.waiters, self.waiting) = (holders, waiters, waiting)
    }
}
