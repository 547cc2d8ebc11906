import LockstepFabric
import Synchronization

/// One group at one member: atomic multicast in a total order, from counters that one writer raises and others read.
///
/// The order is round-robin over the senders: round `r` of the sender at place `i` of `k` is position `r·k + i`. A
/// round below `sent` without a record is a null, so skipping any number of rounds costs raising one counter. A
/// position is **stable** when every member has received all positions up to it; stable messages are delivered, in
/// order (Derecho's SMC over an SST: Jha et al., *Derecho: Fast State Machine Replication for Cloud Services*, 2019).
///
/// This is a plain value: it does no I/O, owns no thread and reads no clock. A turn of its poller is ``send(_:)`` for
/// each commit, ``observe()``, ``publish(_:)``, and ``take(into:)`` until it returns 0.
@usableFromInline
package struct OrderedMulticast: ~Copyable, Sendable {
    private let inPlace = InPlace()
    let layout: GroupLayout
    let region: Region
    let rules: Rules
    private let keepsOrder: Bool
    let tag: ViewTag
    let delivery: DeliveryOrder
    /// The number of rounds that an idle sender keeps ahead of the rounds in use, so that no member waits for its
    /// nulls.
    private let nullWindow: UInt64
    /// The position up to which a view may deliver before it must end.
    private let positionMax: UInt64
    /// This node's place among the senders, nil if it does not send.
    let sendingPlace: Int?
    var others: [Other]

    /// The writer of this node's ring; unused if this node does not send.
    private(set) var writer: RingWriter
    var sources: [Source]
    /// True if rounds were filled that this member has not examined yet.
    private(set) var hasMoreFilled = false
    /// The values of this node's counter row: current, and as last pushed.
    var row = Counters()
    private var published = Counters()
    /// This member's mark, and the sum of the other members' marks at the last look; nil unless entries wait for marks.
    var marks: (own: UInt64, others: UInt64)?
    /// Holds back the stable messages that the group's canary has not survived yet.
    var gate: CanaryGate
    /// The position from which nothing is received yet: `.max` unless this member screens messages.
    var screened = UInt64.max
    var screening = Screening()
    private var hasSentThisTurn = false
    /// The other members that do not wait for acknowledgements, as of the last ``observe()``.
    package private(set) var patientPeers = PeerSet()
    /// True if this member or another member has ceased to be patient since the last ``publish(_:)``.
    private var hasPatienceEnded = false
    /// The value of ``passedBytes`` whose release was published last.
    private var publishedBytes = 0
    private let releasedBytesMax: Int
    /// The position from which nothing has been delivered. In the total order, everything below it has been.
    private(set) var cursor: UInt64 = 0
    /// The position up to which padding has been stepped over, also in rounds that are not stable yet.
    private var paddedBelow: UInt64 = 0
    /// The position below which every position is stable.
    package internal(set) var stable: UInt64 = 0
    /// The stage that the epoch has reached.
    var stage = EpochStage.running
    /// The position that this member reported as it wedged, and how it found the canary; nil before that.
    var atWedge: (position: UInt64, canary: ReceivedAtWedge.Canary)?
    /// The stable position for which other members have been woken.
    private var announced: UInt64 = 0
    /// The copies of taken messages; nil if messages are read in the memory of their senders.
    private nonisolated(unsafe) let copies: ThreadBound<MessageCopies>.Place?
    /// Keeps ``copies``, so that taking a message counts no references.
    private nonisolated(unsafe) let copiesOwner: ThreadBound<MessageCopies>?

    /// A sender, and how far it has been read.
    struct Source {
        /// The sender's index among the members.
        let member: Int
        var reader: RingReader
        /// The position of the next message in its ring, `.max` if there was none at the last look.
        var next = UInt64.max
        /// The rounds that the sender has filled, as far as seen.
        var filled: UInt64 = 0
    }

    /// Another member, and its counters as last read.
    struct Other {
        /// The member's index in the group.
        let member: Int
        let peer: Peer
        /// The member's counter row.
        let row: PeerRegion
        /// The member's index among the senders, nil if it does not send.
        let place: Int?
        var sent: UInt64 = 0
        var received: UInt64 = 0
        var messagesBelow: UInt64 = 0
        var canaryStep: UInt64 = 0
        var patience: UInt64 = 0
        /// True once its counters have shown the tag of this view.
        private(set) var hasBegun = false

        /// True if the member has begun another view in the same memory.
        func isGone(_ tag: ViewTag) -> Bool { hasBegun && Counter.unpack(load(CounterRow.received), tag) == nil }

        /// True if the member's counter row has changed since it was last read.
        var hasNews: Bool {
            let now = loadPolled()
            return (now.received ^ received) | (now.sent ^ sent) | (now.messagesBelow ^ messagesBelow)
                | (now.canaryStep ^ canaryStep) | (now.patience ^ patience) != 0
        }

        @inline(__always)
        mutating func look(_ tag: ViewTag) {
            (received, sent, messagesBelow, canaryStep, patience) = loadPolled()
            hasBegun = hasBegun || Counter.unpack(received, tag) != nil
        }

        /// Loads the polled counters in the order of the result, which is the reverse of the order of their stores.
        @inline(__always)
        private func loadPolled() -> (
            received: UInt64, sent: UInt64, messagesBelow: UInt64, canaryStep: UInt64, patience: UInt64
        ) {
            let line = row.part(at: 0, count: CounterRow.alignment)
            return (
                line.loadAcquiring(CounterRow.received), line.loadAcquiring(CounterRow.sent),
                line.loadAcquiring(CounterRow.messagesBelow), line.loadAcquiring(CounterRow.canaryStep),
                line.loadAcquiring(CounterRow.patience)
            )
        }

        func load(_ counter: Int) -> UInt64 { row.loadAcquiring(counter) }
    }

    struct Counters: Equatable {
        var sent: UInt64 = 0
        var received: UInt64 = 0
        var released: UInt64 = 0
        var messagesBelow: UInt64 = 0
        var canaryStep: UInt64 = 0
        var patience: UInt64 = 0

        @inline(__always)
        func write(to region: Region, at start: Int, _ tag: ViewTag) {
            // Each store may take the cache line from a member that polls it.
            if patience > 0 { region.storeReleasing(Counter.pack(patience, tag), at: start + CounterRow.patience) }
            if canaryStep > 0 {
                region.storeReleasing(Counter.pack(canaryStep, tag), at: start + CounterRow.canaryStep)
            }
            region.storeReleasing(Counter.pack(messagesBelow, tag), at: start + CounterRow.messagesBelow)
            region.storeReleasing(Counter.pack(released, tag), at: start + CounterRow.released)
            region.storeReleasing(Counter.pack(sent, tag), at: start + CounterRow.sent)
            region.storeReleasing(Counter.pack(received, tag), at: start + CounterRow.received)
        }

        /// Writes the counters of a view that begins.
        static func begin(in region: Region, at start: Int, _ tag: ViewTag) {
            for word in [
                CounterRow.marked, CounterRow.canaryStep, CounterRow.patience, CounterRow.running, CounterRow.survived,
                CounterRow.wedged,
            ] {
                region.storeReleasing(Counter.pack(0, tag), at: start + word)
            }
            Counters().write(to: region, at: start, tag)
        }
    }

    /// The rule for when messages are delivered.
    package enum DeliveryOrder: Sendable, Hashable {
        /// In the total order, when stable.
        case total
        /// At once, in the order of each sender.
        case senders
    }

    /// A message to be delivered.
    ///
    /// `@unchecked Sendable`: it points into a copy, or into its sender's memory, which is not written until released.
    @usableFromInline
    package struct Message: @unchecked Sendable {
        /// The sender's place among the members of the group.
        @usableFromInline package let sender: Int
        /// The message's position in the total order.
        @usableFromInline package let position: UInt64
        /// Valid until the next ``OrderedMulticast/publish(_:)`` and until more messages are taken.
        @usableFromInline package let payload: UnsafeRawBufferPointer

        package init(sender: Int, position: UInt64, payload: UnsafeRawBufferPointer) {
            self.sender = sender
            self.position = position
            self.payload = payload
        }
    }

    /// - Parameters:
    ///   - peerRegions: The members' regions, in member order; this node's own is its region.
    ///   - copies: False if messages are read in the memory of their senders. A message can change while it is read then: if
    ///     this process is stopped, and left out of the view after the next.
    ///   - canary: The member that runs each message before the others. It needs the total order.
    package init(
        layout: GroupLayout, region: Region, peerRegions: [PeerRegion], delivery: DeliveryOrder = .total,
        copies: Bool = true,
        canary: Canary? = nil, rules: Rules = .all, nullWindow: UInt64 = 32,
        positionMax: UInt64 = OrderedMulticast.positionMax
    ) {
        let tag = rules.contains(.viewTag) ? layout.tag : layout.tag.unchecked
        // The tag comes first: a member that still reads an earlier view in this memory detects it by the tag.
        Counters.begin(in: region, at: layout.members[layout.me].row, layout.tag)
        atomicMemoryFence(ordering: .releasing)
        self.layout = layout
        self.region = region
        self.rules = rules
        gate = CanaryGate(of: layout.me, canary: rules.contains(.canary) ? canary : nil)
        keepsOrder = rules.contains(.order)
        self.tag = tag
        self.delivery = delivery
        self.nullWindow = nullWindow
        // The step of a canary counts each position twice.
        self.positionMax = canary == nil ? positionMax : min(positionMax, Self.positionMax / 2)
        sendingPlace = layout.senders.firstIndex(of: layout.me)
        others = layout.members.indices.filter { $0 != layout.me }.map { member in
            Other(
                member: member, peer: layout.members[member].peer,
                row: peerRegions[member].part(at: layout.members[member].row, count: CounterRow.size),
                place: layout.senders.firstIndex(of: member)
            )
        }
        writer = RingWriter(region: region, ring: layout.members[layout.me].ring, tag: tag)
        sources = layout.senders.map {
            Source(
                member: $0, reader: RingReader(peerRegion: peerRegions[$0], ring: layout.members[$0].ring, tag: tag))
        }
        let ringSizeMin = layout.senders.map { layout.members[$0].ring.count }.min() ?? 0
        releasedBytesMax = ringSizeMin / 8
        copiesOwner = copies ? ThreadBound(MessageCopies(but: layout.me)) : nil
        self.copies = copiesOwner?.place
    }

    /// The last position of a view: 2³² below the counters' limit, to leave room for messages in flight.
    package static let positionMax = Counter.countMax - (1 << 32)

    /// True if half of the positions have been used, so that it is time for another view.
    package var hasUsedHalf: Bool { stable > positionMax / 2 }

    /// True if this node may send.
    package var isSender: Bool { sendingPlace != nil }

    // MARK: - Sending

    /// Gives committed messages the next rounds of this sender. Returns false, and changes nothing, if later claims
    /// already have their rounds: ``sendLate(_:from:)`` then sends the commit.
    package mutating func send(_ commit: Commit) -> Bool {
        precondition(isSender && stage == .running, "only a sender may send, and not in a wedged view")
        if commit.isAbandoned {
            writer.abandon(commit.claim, round: row.sent)
        } else {
            guard writer.write(commit.claim, round: row.sent) else { return false }
            noteSent(commit.claim.count)
        }
        return true
    }

    /// Sends the messages of a claim that others have overtaken. Its headers take space of their own.
    package mutating func sendLate(_ commit: Commit, from claims: inout RingClaims) {
        writer.writeLate(commit.claim, round: row.sent, claims: &claims)
        noteSent(commit.claim.count)
    }

    private mutating func noteSent(_ count: Int) {
        row.sent += UInt64(count)
        row.messagesBelow = row.sent
        hasSentThisTurn = true
    }

    /// Returns the progress to report to ``RingClaims``: the space that is free again.
    package mutating func takeProgress() -> RingProgress {
        guard let sendingPlace else { return RingProgress() }
        if writer.awaitsRelease {
            let released = rules.contains(.ringReuse) ? least(CounterRow.released, own: row.released) : UInt64.max
            writer.free(released: released, of: sendingPlace, among: layout.senders.count)
        }
        return writer.takeProgress()
    }

    // MARK: - A turn

    /// True if a turn may find work: others have pushed since ``observe()``, or the last turn left some.
    package var hasNews: Bool {
        hasMoreFilled || hasStable || owesCanaryStep || owesRelease || hasFilledMore || owesScreening
            || others.contains(where: \.hasNews) || marks != nil && hasNewMarks
    }

    /// Polls up to `looks` times whether others have pushed since ``observe()``, and nothing else: how soon a message
    /// is seen depends on how short this loop is.
    package func seesNews(looks: Int) -> Bool {
        for _ in 0..<looks where others.contains(where: \.hasNews) { return true }
        return false
    }

    /// Polls up to `looks` times, until all other members have pushed since ``observe()``.
    ///
    /// While the answers travel, it does work that would otherwise follow them.
    package mutating func awaitNews(looks: Int) {
        guard looks > 0 else { return }
        // A damaged header is found again when messages are taken.
        if hasMoreFilled { try? lookAgain() }
        if isInFlight { writer.prepare() }
        for _ in 0..<looks where others.allSatisfy(\.hasNews) { break }
    }

    /// True if a deliverable position has not been taken.
    package var hasStable: Bool {
        switch delivery {
        case .total: cursor < stable && gate.mayAdvance(cursor, towards: stable)
        case .senders: sources.contains { $0.next < .max }
        }
    }

    private var owesCanaryStep: Bool { row.canaryStep != published.canaryStep }

    /// Makes the next ``publish(_:)`` push the counter row of a durable group, though its persisted index is unchanged.
    mutating func publishPersistedAgain() { published.canaryStep = 0 }

    /// True if this node has filled rounds that it has not received yet.
    private var hasFilledMore: Bool { sendingPlace.map { row.sent > sources[$0].filled } ?? false }

    /// Reads the other members' counter rows, fills rounds in use with nulls, and raises `received` and `stable`.
    package mutating func observe() {
        guard stage != .trimmed else { return }
        let (messagesBelow, received) = readRows()
        if stage == .running || !rules.contains(.wedge) {
            fillNulls(upTo: messagesBelow)
            row.received = min(filledPrefix, screened)
            echoCanary()
        }
        stable = rules.contains(.stability) ? min(received, row.received) : row.received
        if isInFlight { writer.prepare() }
    }

    /// Receives this node's own messages, without reading the other members' counter rows.
    package mutating func observeOwn() {
        guard stage == .running, let sendingPlace else { return }
        noteFilled(row.sent, at: sendingPlace)
        row.received = min(filledPrefix, screened)
    }

    /// True if this node has sent a message that was not stable when last checked: it is likely to send more.
    @inline(__always)
    private var isInFlight: Bool {
        sendingPlace.map { row.messagesBelow > 0 && position(row.messagesBelow - 1, $0) >= stable } ?? false
    }

    /// Takes the next messages, as many as there are and fit; 0 when there is none. They count as executed with the next
    /// ``publish(_:)``.
    package mutating func take(into messages: UnsafeMutableBufferPointer<Message>) throws(ProtocolError) -> Int {
        guard let start = messages.baseAddress else { return 0 }
        return try takeWhole(upTo: messages.count) { (start + $0).initialize(to: $1) }
    }

    /// Takes the next message, nil when there is none. It counts as executed with the next ``publish(_:)``.
    package mutating func next() throws(ProtocolError) -> Message? {
        var message: Message?
        _ = try takeWhole(upTo: 1) { message = $1 }
        return message
    }

    /// Takes the next message if it may be taken.
    ///
    /// - Returns: The message, and whether another one is left.
    package mutating func next(
        if mayTake: (Message) -> Bool
    ) throws(ProtocolError) -> (message: Message?, isMoreLeft: Bool) {
        let before = cursor
        copies?.value.clear()
        guard try canTake() else { return (nil, false) }
        var hasMessage = false
        defer { endTaking(hasMessages: hasMessage) }
        do throws(ProtocolError) {
            let (message, isMoreLeft) = try takeNext(if: mayTake)
            hasMessage = message != nil
            if message != nil || cursor != before { try checkPlace() }
            return (message, isMoreLeft)
        } catch {
            try checkPlace()
            throw error
        }
    }

    private mutating func takeNext(
        if mayTake: (Message) -> Bool
    ) throws(ProtocolError) -> (message: Message?, isMoreLeft: Bool) {
        if hasMoreFilled { try lookAgain() }
        var run = Run(
            places: UInt64(sources.count), deliverable: deliverable, keepsOrder: keepsOrder, cursor: cursor,
            paddedBelow: paddedBelow
        )
        var taken: Message?
        let copies = copies
        let isMoreLeft = sources.withUnsafeMutableBufferPointer { sources in
            guard run.findNext(in: sources, stable: stable) else { return false }
            if let payload = sources[run.place].reader.next {
                let message = Message(sender: sources[run.place].member, position: run.position, payload: payload)
                guard mayTake(message) else { return true }
            }
            _ = run.take(1, of: &sources[run.place], every: 1, from: 0) { taken = copies?.value.copy($1) ?? $1 }
            return run.isDamaged || run.findNext(in: sources, stable: stable)
        }
        cursor = run.cursor
        paddedBelow = run.paddedBelow
        if run.isDamaged { hasMoreFilled = true }
        if !isMoreLeft { try rest() }
        return (taken, isMoreLeft)
    }

    /// Takes messages, and throws if a sender may have overwritten them.
    ///
    /// The view after the next uses the same memory. A member that was stopped and left out may still read there. So the tags of
    /// the other members are checked after the messages were copied, behind a fence, and before any of them runs.
    private mutating func takeWhole(
        upTo countMax: Int, _ body: (_ index: Int, _ message: Message) -> Void
    ) throws(ProtocolError) -> Int {
        let before = cursor
        var count = 0
        guard try canTake() else { return 0 }
        defer { endTaking(hasMessages: count > 0) }
        do throws(ProtocolError) {
            if let copies {
                copies.value.clear()
                count = try take(upTo: countMax) { body($0, copies.value.copy($1)) }
            } else {
                count = try take(upTo: countMax, body)
            }
        } catch {
            try checkPlace()
            throw error
        }
        if count > 0 || cursor != before { try checkPlace() }
        return count
    }

    /// Throws if another member uses the memory of this view for a later one. This member is out of the cluster then.
    @inline(__always)
    func checkPlace() throws(ProtocolError) {
        guard rules.contains(.place) else { return }
        atomicMemoryFence(ordering: .acquiring)
        for other in others where other.isGone(tag) { throw .leftOut }
    }

    @inline(__always)
    mutating func take(
        upTo countMax: Int, _ body: (_ index: Int, _ message: Message) -> Void
    ) throws(ProtocolError) -> Int {
        if hasMoreFilled { try lookAgain() }
        var run = Run(
            places: UInt64(sources.count), deliverable: deliverable, keepsOrder: keepsOrder, cursor: cursor,
            paddedBelow: paddedBelow
        )
        var count = 0
        // The array is accessed once, because taking a message costs little more than an array lookup.
        sources.withUnsafeMutableBufferPointer { sources in
            while count < countMax, !run.isDamaged, run.findNext(in: sources, stable: stable) {
                let room = countMax &- count
                let taken = run.takeRounds(from: sources, upTo: room, at: count, body)
                count &+=
                    taken > 0
                    ? taken : run.take(min(room, run.wanted), of: &sources[run.place], every: 1, from: count, body)
            }
        }
        cursor = run.cursor
        paddedBelow = run.paddedBelow
        // Messages before a damaged record are handed over; the next scan finds the damage again.
        if run.isDamaged { hasMoreFilled = true }
        if count < countMax, !run.isDamaged { try rest() }
        return count
    }

    /// The working state of ``take(upTo:_:)``.
    private struct Run {
        /// The number of senders.
        let places: UInt64
        let deliverable: UInt64
        let keepsOrder: Bool
        var cursor: UInt64
        var paddedBelow: UInt64
        /// The sender at hand, the position of its next message, and how many may be taken before another's turn.
        var place = 0
        var position: UInt64 = 0
        var wanted = 0
        /// True if another sender has a message before the next round of the sender at hand.
        var isInterleaved = false
        var isDamaged = false

        /// Finds the ring with the next message; false if none may be delivered.
        @inline(__always)
        mutating func findNext(in sources: UnsafeMutableBufferPointer<Source>, stable: UInt64) -> Bool {
            var least = UInt64.max
            var second = UInt64.max
            for candidate in sources.indices {
                let next = sources[candidate].next
                if next < least {
                    second = least
                    least = next
                    place = candidate
                    if !keepsOrder && least < stable { break }
                } else {
                    second = min(second, next)
                }
            }
            guard least < deliverable else { return false }
            position = least
            isInterleaved = second &- least < places
            let room = min(second, deliverable) &- least
            wanted = keepsOrder && room > places ? Int(clamping: (room &- 1) / places &+ 1) : 1
            return true
        }

        /// Takes the next rounds of all senders with messages in them, sender by sender, while each has its message at
        /// hand. That saves finding the next sender for each message. Returns the number of messages taken; 0 if only
        /// one sender has messages.
        @inline(__always)
        mutating func takeRounds(
            from sources: UnsafeMutableBufferPointer<Source>, upTo countMax: Int, at first: Int,
            _ body: (_ index: Int, _ message: Message) -> Void
        ) -> Int {
            guard keepsOrder, isInterleaved else { return 0 }
            let start = position
            let end = start &+ places
            var activeSenders = 0
            var bound = deliverable
            var rounds = Int.max
            for source in sources {
                if source.next < end {
                    activeSenders &+= 1
                    rounds = min(rounds, source.reader.left)
                } else {
                    bound = min(bound, source.next)
                }
            }
            guard bound >= end else { return 0 }
            // Divisions take as long as a message does, and many records have only one.
            if rounds > 1 { rounds = min(rounds, Int(clamping: (bound &- start) / places)) }
            if rounds &* activeSenders > countMax { rounds = countMax / activeSenders }
            guard rounds > 0 else { return 0 }
            var index = first
            let firstPlace = place
            for step in sources.indices {
                let next = firstPlace &+ step
                place = next < sources.count ? next : next &- sources.count
                guard sources[place].next < end else { continue }
                _ = take(rounds, of: &sources[place], every: activeSenders, from: index, body)
                index &+= 1
            }
            return rounds &* activeSenders
        }

        /// Takes `countMax` messages of the current sender, or as many as its record has, and returns how many. Their
        /// indices are `step` apart.
        @inline(__always)
        mutating func take(
            _ countMax: Int, of source: inout Source, every step: Int, from first: Int,
            _ body: (_ index: Int, _ message: Message) -> Void
        ) -> Int {
            let sender = source.member
            var index = first
            position = source.next
            let count = source.reader.take(upTo: countMax) { payload in
                body(index, Message(sender: sender, position: position, payload: payload))
                index &+= step
                position &+= places
            }
            look(&source)
            return count
        }

        /// Advances the cursor and looks for the next message of the ring, which may be damaged.
        @inline(__always)
        private mutating func look(_ source: inout Source) {
            cursor = max(cursor, position &- places &+ 1)
            do throws(ProtocolError) {
                let round = try source.reader.nextRound(below: source.filled)
                source.next = round.map { $0 &* places &+ UInt64(place) } ?? .max
                paddedBelow = max(paddedBelow, source.reader.paddedBelow &* places &+ UInt64(place))
            } catch {
                source.next = .max
                isDamaged = true
            }
        }
    }

    /// Writes this node's counters, and pushes the changed ranges: first the ring, then the counter row that covers it.
    ///
    /// `released` alone is pushed only when it frees a good part of a ring: it travels with whatever is pushed next.
    @inline(__always)
    package mutating func publish(_ push: (Range<Int>) -> Void) -> Publication {
        if isSender, writer.hasMuchPadding { releasePadding() }
        noteReleased()
        let isNews =
            row.sent != published.sent || row.messagesBelow != published.messagesBelow || owesRelease
            || hasPatienceEnded
        let publication = Publication(
            isNews: isNews, hasReceived: row.received != published.received, hasStepped: owesCanaryStep)
        if case .nothing = publication { return .nothing }
        hasSentThisTurn = false
        hasPatienceEnded = false
        if isSender { writer.publish(push) }
        let start = layout.members[layout.me].row
        row.write(to: region, at: start, layout.tag)
        published = row
        if row.released >= max(cursor, paddedBelow) { publishedBytes = passedBytes }
        push(start..<start + CounterRow.alignment)
        return publication
    }

    /// The kind of data pushed after a turn.
    package enum Publication: Sendable {
        case nothing
        /// Progress in receiving, which sleeping peers wait for if ``OrderedMulticast/completesStability()`` is true.
        case progress
        /// Only a step of the canary, or more entries on disk. Sleeping peers wait for it.
        case step
        /// Other data that sleeping peers wait for.
        case news

        @inline(__always)
        fileprivate init(isNews: Bool, hasReceived: Bool, hasStepped: Bool) {
            switch (isNews, hasReceived, hasStepped) {
            case (true, _, _), (false, true, true): self = .news
            case (false, true, false): self = .progress
            case (false, false, true): self = .step
            case (false, false, false): self = .nothing
            }
        }
    }

    /// Sets whether this member is **patient**: no caller waits here, so the other members may delay their acknowledgements.
    ///
    /// A member stays impatient if the senders depend on its deliveries, which they do with a canary and with marks.
    package mutating func setPatient(_ wantsToBe: Bool) {
        let isPatient = wantsToBe && !gate.hasCanary && marks == nil
        guard isPatient == row.patience.isMultiple(of: 2) else { return }
        row.patience += 1
        if !isPatient { hasPatienceEnded = true }
    }

    /// Returns true if messages have become stable that no peer was woken for. Call it after a push and a full fence.
    ///
    /// Where a push is visible at once, the last member to receive a message sees in all counter rows that it is
    /// stable. So the other members need not wake any peer.
    package mutating func completesStability() -> Bool {
        let now = least(CounterRow.received, own: row.received)
        guard now > announced else { return false }
        announced = now
        return true
    }

    // MARK: - The steps of a turn

    /// Reads the other members' counter rows. Returns the end of the rounds in use, and the least received position.
    @inline(__always)
    private mutating func readRows() -> (messagesBelow: UInt64, received: UInt64) {
        var messagesBelow = UInt64(0)
        var received = UInt64.max
        for index in others.indices {
            let patience = others[index].patience
            others[index].look(tag)
            if others[index].patience != patience { notePatience(at: index) }
            received = min(received, count(others[index].received))
            guard let place = others[index].place else { continue }
            noteFilled(count(others[index].sent), at: place)
            messagesBelow = max(messagesBelow, count(others[index].messagesBelow))
        }
        if let sendingPlace { noteFilled(row.sent, at: sendingPlace) }
        return (messagesBelow, received)
    }

    /// Follows the patience of another member. If it has ended, the next push takes the delayed acknowledgements along.
    private mutating func notePatience(at index: Int) {
        let peer = others[index].peer
        if !count(others[index].patience).isMultiple(of: 2) { return patientPeers.insert(peer) }
        if patientPeers.contains(peer) { hasPatienceEnded = true }
        patientPeers.remove(peer)
    }

    @inline(__always)
    private mutating func noteFilled(_ rounds: UInt64, at place: Int) {
        guard rounds > sources[place].filled else { return }
        sources[place].filled = rounds
        hasMoreFilled = true
    }

    /// Fills this sender's rounds with nulls up to `inUse`, and some further if it sent nothing in this turn.
    @inline(__always)
    private mutating func fillNulls(upTo inUse: UInt64) {
        guard let sendingPlace, rules.contains(.null) else { return }
        let ahead = hasSentThisTurn ? 0 : nullWindow
        guard inUse > 0, row.sent < inUse + ahead / 2 else { return }
        row.sent = inUse + ahead
        noteFilled(row.sent, at: sendingPlace)
    }

    /// Gives the padding after the last message a null round, so that it is released although nothing follows.
    private mutating func releasePadding() {
        let end = writer.vouchForPadding()
        row.sent = max(row.sent, end)
        // The others have to fill that round too.
        row.messagesBelow = max(row.messagesBelow, end)
    }

    /// The first position that is missing when each sender has filled its rounds so far.
    @inline(__always)
    var filledPrefix: UInt64 {
        var least = sources.isEmpty ? 0 : UInt64.max
        for place in sources.indices { least = min(least, position(sources[place].filled, place)) }
        return least
    }

    /// The least count of all members.
    private func least(_ counter: Int, own: UInt64) -> UInt64 {
        var least = own
        for other in others { least = min(least, count(other.load(counter))) }
        return least
    }

    @inline(__always)
    func position(_ round: UInt64, _ place: Int) -> UInt64 { round * UInt64(sources.count) + UInt64(place) }

    /// The position below which messages may be delivered.
    private var deliverable: UInt64 { delivery == .total ? min(stable, gate.cleared) : .max }

    @inline(__always)
    private mutating func look(_ place: Int) throws(ProtocolError) {
        let round = try sources[place].reader.nextRound(below: sources[place].filled)
        if let round { sources[place].next = position(round, place) } else { sources[place].next = .max }
        paddedBelow = max(paddedBelow, position(sources[place].reader.paddedBelow, place))
    }

    @inline(__always)
    mutating func lookAgain() throws(ProtocolError) {
        for place in sources.indices where sources[place].next == .max { try look(place) }
        hasMoreFilled = false
    }

    /// Advances the counters once every deliverable message has been taken.
    @inline(__always)
    private mutating func rest() throws(ProtocolError) {
        guard stable <= positionMax else { throw .countersExhausted }
        switch delivery {
        case .senders:
            row.released = row.received
        case .total where stable > cursor:
            // Rounds without a message need not wait for the canary.
            cursor = gate.isOpen ? stable : max(cursor, sources.reduce(stable) { min($0, $1.next) })
            gate.noteRest(at: stable)
        case .total:
            break
        }
        noteReleased()
    }

    @inline(__always)
    private mutating func noteReleased() {
        if delivery == .total { row.released = cursor }
    }

    /// The bytes of all rings that this member has passed in this view.
    private var passedBytes: Int { sources.reduce(0) { $0 &+ $1.reader.passedBytes } }

    /// True if so much has been released that senders may wait for it: then another turn is due.
    package var owesRelease: Bool {
        row.released != published.released && passedBytes &- publishedBytes > releasedBytesMax
    }

    /// Returns the count in a word of another member's counter row; 0 while the word belongs to another view.
    @inline(__always)
    func count(_ word: UInt64) -> UInt64 { Counter.unpack(word, tag) ?? 0 }
}

extension OrderedMulticast {
    /// Each member's received position, in member order. The member with the lowest delays delivery.
    package var receivedByMember: [UInt64] {
        var all: [UInt64] = []
        all.reserveCapacity(others.count + 1)
        for other in others { all.append(count(other.load(CounterRow.received))) }
        all.insert(row.received, at: layout.me)
        return all
    }

    /// True if all numbers of ``receivedByMember`` are equal. It allocates nothing.
    package var haveAllReceivedAlike: Bool { others.allSatisfy { count($0.load(CounterRow.received)) == row.received } }
}
