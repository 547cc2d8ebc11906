import LockstepFabric

/// A node's row, read from its region by a peer or by the node itself.
struct MembershipRow {
    let layout: MembershipLayout
    let peerRegion: PeerRegion

    var incarnation: UInt64 { peerRegion.loadAcquiring(layout.incarnation) }
    var heartbeat: UInt64 { peerRegion.loadAcquiring(layout.heartbeat) }
    var suspects: PeerSet { PeerSet(bits: peerRegion.loadAcquiring(layout.suspects)) }
    var dead: PeerSet { PeerSet(bits: peerRegion.loadAcquiring(layout.dead)) }
    var isLeaving: Bool { peerRegion.loadAcquiring(layout.leaving) == 1 }
    var hasLeft: Bool { peerRegion.loadAcquiring(layout.leaving) == 2 }
    var stall: UInt64 { peerRegion.loadAcquiring(layout.stall) }
    var wallClock: UInt64 { peerRegion.loadAcquiring(layout.wallClock) }
    var timeout: Int64 { Int64(clamping: peerRegion.loadAcquiring(layout.timeout)) }
    var isBusy: Bool { peerRegion.loadAcquiring(layout.busy) == 1 }
    var diskPressure: DiskPressure { DiskPressure(rawValue: peerRegion.loadAcquiring(layout.diskPressure)) ?? .normal }
    func echo(of peer: Peer) -> Echo { Echo(word: peerRegion.loadAcquiring(layout.echo(of: peer))) }

    var complaints: Complaints {
        Complaints(
            observed: PeerSet(bits: peerRegion.loadAcquiring(layout.observed)),
            slow: PeerSet(bits: peerRegion.loadAcquiring(layout.slow)),
            demotable: PeerSet(bits: peerRegion.loadAcquiring(layout.demotable)))
    }

    /// The record of a learner that wants to be a member.
    var newcomer: MemberRecord? {
        guard peerRegion.loadAcquiring(layout.ready) == 1 else { return nil }
        let key = CheckedBlock.Key(view: 0, number: incarnation)
        guard var words = layout.record.read(key: key, from: peerRegion)?[...] else { return nil }
        return MemberRecord(from: &words)
    }

    func slot(_ view: UInt64) -> MembershipSlot {
        MembershipSlot(layout: layout.slot(view), view: view, tag: ViewTag(view: view), peerRegion: peerRegion)
    }
}

/// A row's data for one view; empty while the slot belongs to another view.
struct MembershipSlot {
    let layout: MembershipSlotLayout
    let view: UInt64
    let tag: ViewTag
    let peerRegion: PeerRegion

    /// The number of the view that currently owns the slot.
    var tagged: UInt64 { peerRegion.loadAcquiring(layout.view) }
    var isInstalled: Bool { count(layout.installed) == 1 }
    var isHolding: Bool { count(layout.holding) == 1 }
    var lacksGroups: Bool { count(layout.lacking) == 1 }
    var hasRecordedVoters: Bool { count(layout.recorded) == 1 }
    var isWedged: Bool { count(layout.wedged) == 1 }
    var promised: UInt64 { count(layout.promised) }
    var accepted: UInt64 { count(layout.accepted) }
    var isDecided: Bool { count(layout.decided) == 1 }

    var report: WedgeReport? { read(layout.report, 0).flatMap(WedgeReport.init) }
    /// The value that was accepted in a ballot.
    func proposal(_ ballot: UInt64) -> Decision? {
        layout.proposals.lazy.compactMap { read($0, ballot) }.first.flatMap(Decision.init)
    }
    var decision: Decision? { isDecided ? read(layout.decision, 0).flatMap(Decision.init) : nil }

    private func count(_ offset: Int) -> UInt64 { Counter.unpack(peerRegion.loadAcquiring(offset), tag) ?? 0 }

    private func read(_ block: CheckedBlock, _ number: UInt64) -> [UInt64]? {
        block.read(key: CheckedBlock.Key(view: view, number: number), from: peerRegion)
    }
}

/// The writer of this node's row, which tracks the ranges to push.
struct OwnMembershipRow {
    private let layout: MembershipLayout
    private let region: Region
    private var blocks: [Range<Int>] = []
    private var heads: [Range<Int>] = []
    /// The ranges of the acceptances written since the last push.
    private var acceptances: [Range<Int>] = []
    /// The ranges of unpushed acceptances that a promise has followed.
    private var vouched: [Range<Int>] = []

    /// True if `vouched` is pushed ahead of the promise.
    private let publishesAhead: Bool

    init(layout: MembershipLayout, region: Region, publishesAhead: Bool = true) {
        self.layout = layout
        self.region = region
        self.publishesAhead = publishesAhead
    }

    var reader: MembershipRow { MembershipRow(layout: layout, peerRegion: region.peerRegion) }

    // MARK: - Writing

    mutating func write(_ word: UInt64, at offset: Int) {
        region.storeReleasing(word, at: offset)
        push(head: layout.pulse)
    }

    mutating func write(_ complaints: Complaints) {
        guard complaints != reader.complaints else { return }
        write(complaints.observed.bits, at: layout.observed)
        write(complaints.slow.bits, at: layout.slow)
        write(complaints.demotable.bits, at: layout.demotable)
    }

    mutating func write(_ record: MemberRecord) {
        let key = CheckedBlock.Key(view: 0, number: record.incarnation)
        blocks.append(layout.record.write(record.words, key: key, to: region))
        write(1, at: layout.ready)
    }

    /// Assigns a view its slot, which invalidates the data of an earlier view there.
    mutating func begin(_ view: UInt64) {
        region.storeReleasing(view, at: layout.slot(view).view)
        push(head: layout.slot(view).head)
    }

    mutating func write(
        _ count: UInt64, at field: KeyPath<MembershipSlotLayout, Int>, of view: UInt64
    ) {
        let slot = layout.slot(view)
        region.storeReleasing(Counter.pack(count, ViewTag(view: view)), at: slot[keyPath: field])
        switch field {
        case \.accepted: acceptances.append(slot.acceptance)
        case \.promised:
            vouched += acceptances
            acceptances = []
        default: break
        }
        push(head: slot.head)
    }

    mutating func write(
        _ words: [UInt64], to block: KeyPath<MembershipSlotLayout, CheckedBlock>, number: UInt64, of view: UInt64
    ) {
        let key = CheckedBlock.Key(view: view, number: number)
        blocks.append(layout.slot(view)[keyPath: block].write(words, key: key, to: region))
    }

    /// Writes a proposal about to be accepted in a ballot. The last accepted one stays, in case this node dies now.
    mutating func write(proposal words: [UInt64], _ ballot: UInt64, of view: UInt64, besideTheLast: Bool) {
        let slot = reader.slot(view)
        let last = CheckedBlock.Key(view: view, number: slot.accepted)
        let first = slot.layout.proposals[0]
        let second = slot.layout.proposals[1]
        let isFree = !besideTheLast || first.read(key: last, from: region.peerRegion) == nil
        let key = CheckedBlock.Key(view: view, number: ballot)
        blocks.append((isFree ? first : second).write(words, key: key, to: region))
    }

    // MARK: - Pushing

    private mutating func push(head: Range<Int>) {
        if !heads.contains(head) { heads.append(head) }
    }

    /// Returns the ranges changed since the last call: blocks first, because words in the heads vouch for them. A
    /// promise vouches for earlier acceptances, and one push has no internal order, so acceptances go ahead of the
    /// promise.
    mutating func takePublications() -> [Range<Int>] {
        defer { heads = [] }
        // Nearly always, only a heartbeat has changed.
        if blocks.isEmpty, acceptances.isEmpty, vouched.isEmpty { return heads }
        defer {
            blocks = []
            acceptances = []
            vouched = []
        }
        return blocks + (publishesAhead ? vouched : []) + heads
    }

    /// The whole row, for a peer that may have missed some of it.
    func everything(near view: UInt64) -> [Range<Int>] {
        let slots = [layout.slot(view), layout.slot(view + 1)]
        let blocks = [layout.record] + slots.flatMap { [$0.report, $0.decision] + $0.proposals }
        return blocks.map { $0.writtenRange(in: region) }
            + slots.filter { hasPromisedMore(in: $0) }.map(\.acceptance) + slots.map(\.head) + [layout.pulse]
    }

    private func hasPromisedMore(in slot: MembershipSlotLayout) -> Bool {
        let tagged = region.load(slot.view)
        let accepted = reader.slot(tagged).accepted
        let promised = reader.slot(tagged).promised
        return publishesAhead && accepted > 0 && promised > accepted
    }
}
