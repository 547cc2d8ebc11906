/// The names and attributes that a mount may answer without a call, while it has one of the tree's ``ReadLeases``.
///
/// The type does no input or output, so a simulation can run it.
package struct AttributeCache: Sendable {
    package typealias Instant = ContinuousClock.Instant

    package enum Lookup: Sendable {
        /// The attributes, or nil for a free name.
        case hit(FileAttributes?)
        /// The tree must be asked, and its answer stored with `epoch`. If `wantsLease`, the mount must also ask for a lease.
        case miss(epoch: UInt64?, wantsLease: Bool)
    }

    private struct Lease {
        /// The number that all leases between two changes of the tree share.
        let epoch: UInt64
        let end: Instant
    }

    /// The state of the mount's requests for a lease.
    private enum LeaseRequest {
        case allowed(from: Instant)
        case unanswered
    }

    /// The most entries, which take about ten megabytes. A full cache is emptied.
    private static let entriesMax = 1 << 16
    /// The number of lookups in quick succession that make a lease worth the wait of the next writer.
    private static let burstMin = 32
    /// The longest pause within a burst. With longer pauses, a lease would answer only one or two lookups.
    private static let burstPauseMax = ReadLeases.term / 2

    /// The answers of the tree in the epoch of ``lease``. Nil stands for a free name.
    private var entries: [Location: FileAttributes?] = [:]
    /// The last lease, which may be over; nil if the last request was refused.
    private var lease: Lease?
    private var request: LeaseRequest
    /// The number of lookups in the present burst.
    private var burstLength = 0
    private var lastLookup: Instant

    package init(at now: Instant) {
        request = .allowed(from: now)
        lastLookup = now
    }

    /// Returns the cached answer for a location, or tells the mount to ask the tree.
    package mutating func lookUp(_ location: Location, at now: Instant) -> Lookup {
        burstLength = now - lastLookup < Self.burstPauseMax ? burstLength + 1 : 1
        lastLookup = now
        if let lease, now < lease.end {
            guard let attributes = entries[location] else { return .miss(epoch: lease.epoch, wantsLease: false) }
            return .hit(attributes)
        }
        guard burstLength >= Self.burstMin, case .allowed(let earliest) = request, earliest <= now else {
            return .miss(epoch: lease?.epoch, wantsLease: false)
        }
        request = .unanswered
        return .miss(epoch: lease?.epoch, wantsLease: true)
    }

    /// Keeps the answer to a miss, if the query has begun and ended within one epoch.
    package mutating func store(_ attributes: FileAttributes?, of location: Location, epoch: UInt64?, at now: Instant) {
        guard let lease, lease.epoch == epoch, now < lease.end else { return }
        // A timer removes files without a name, also under a lease.
        guard attributes?.linkCount != 0 else { return }
        if entries.count >= Self.entriesMax { entries.removeAll(keepingCapacity: true) }
        entries[location] = .some(attributes)
        if let attributes { entries[Location(attributes.id)] = attributes }
    }

    /// Records the answer to a request for a lease: its epoch, or nil if it was refused or has failed.
    package mutating func noteLease(of epoch: UInt64?, requestedAt start: Instant, at now: Instant) {
        if epoch != lease?.epoch { entries = [:] }
        lease = epoch.map { Lease(epoch: $0, end: start + ReadLeases.term) }
        // With a slow disk, a lease delays queries for longer than it serves them.
        let isUseful = epoch != nil && now - start < ReadLeases.term / 2
        request = .allowed(from: isUseful ? now : now + ReadLeases.quiet / 2)
    }
}
