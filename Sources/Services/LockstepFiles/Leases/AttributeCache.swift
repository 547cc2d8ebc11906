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

    private static let entriesMax = 1 << 16
    /// The number of lookups in quick succession that make a lease worth its update.
    private static let burstMin = 32

    private var entries: [Location: FileAttributes?] = [:]
    private var lease: (epoch: UInt64, end: Instant)?
    private var burst: (count: Int, last: Instant)
    /// The earliest time of the next request for a lease; nil while a request is unanswered.
    private var nextRequest: Instant?

    package init(at now: Instant) {
        burst = (0, now)
        nextRequest = now
    }

    package mutating func lookUp(_ location: Location, at now: Instant) -> Lookup {
        burst = (now - burst.last < ReadLeases.term / 2 ? burst.count + 1 : 1, now)
        if let lease, now < lease.end {
            return entries[location].map(Lookup.hit) ?? .miss(epoch: lease.epoch, wantsLease: false)
        }
        let wantsLease = burst.count >= Self.burstMin && nextRequest.map { $0 <= now } == true
        if wantsLease { nextRequest = nil }
        return .miss(epoch: lease?.epoch, wantsLease: wantsLease)
    }

    /// Keeps the answer to a miss, if the query has begun and ended within one epoch.
    package mutating func store(_ attributes: FileAttributes?, of location: Location, epoch: UInt64?, at now: Instant) {
        // A timer removes files without a name, also under a lease.
        guard let lease, lease.epoch == epoch, now < lease.end, attributes?.linkCount != 0 else { return }
        if entries.count >= Self.entriesMax { entries.removeAll(keepingCapacity: true) }
        entries[location] = .some(attributes)
        if let attributes { entries[Location(attributes.id)] = attributes }
    }

    /// Records the answer to a request for a lease: its epoch, or nil if it was refused or has failed.
    package mutating func noteLease(of epoch: UInt64?, requestedAt start: Instant, at now: Instant) {
        if epoch != lease?.epoch { entries = [:] }
        lease = epoch.map { ($0, start + ReadLeases.term) }
        // With a slow disk, a lease delays queries for longer than it serves them.
        let isUseful = epoch != nil && now - start < ReadLeases.term / 2
        nextRequest = isUseful ? now : now + ReadLeases.quiet / 2
    }
}
