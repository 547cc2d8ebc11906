import FoundationEssentials
import Logging

/// The time, random numbers and identifiers that an update uses instead of its own: equal on every replica.
///
/// A replicated actor has it as `context`, inside its updates and queries only.
///
/// ```swift
/// distributed func draw() -> Int {
///     drawn.append(Ticket(id: context.uuid(), date: context.date))
///     return Int.random(in: 1...6, using: &context.random)
/// }
/// ```
public struct UpdateContext: Sendable {
    /// The time of the update, by its sender's clock, and never earlier than the time of a previous update. A sender whose
    /// clock is more than a second from the clocks of most members uses their time instead.
    public internal(set) var now = Timestamp(nanoseconds: 0)
    /// The time of the update, ``now``, as a `Date`.
    public var date: Date { Date(now) }
    /// The number of the update in its group, from 1; in a query, the number of the last update. A view change that the
    /// actor is notified of (``ViewAware``) counts as an update.
    public internal(set) var version: UInt64 = 0
    /// The history that the update belongs to. A creation, a restore and a recovery with accepted loss each begin one.
    ///
    /// The value is nil until the group has begun its first history, as in the actor's initializer.
    public internal(set) var history: HistoryID? { didSet { seedView() } }
    /// Random numbers that are the same on every replica.
    public var random = Random(seed: 0)
    /// The session of the client that called; nil if a member did.
    public internal(set) var client: SessionKey?
    /// The member that made the call; for a client, the member that it called through.
    public var caller: ClusterView.Member { callers[callerPlace] }
    /// The level of the group: the least of its replicas' releases (``Replicated(level:)``). It never falls, and it rises
    /// between two updates, the same two on every replica.
    public private(set) var level = 1

    /// The node's logger, through which each line of an update is written once, and not by every replica and every replay.
    ///
    /// ```swift
    /// context.logger.info("an order was refused", metadata: ["order": "\(id)"])
    /// ```
    ///
    /// The oldest replica writes the lines of updates, also those of an update that throws. Lines may be missing around the failure of that
    /// member. A query's lines are written where the query runs. Each line has the metadata `group` and `version`.
    ///
    /// Every replica evaluates each message and its metadata, whatever the level of its log, so that all replicas run the same code.
    public var logger: Logger {
        let handler = CallLogHandler(target: writingLogger, metadata: ["group": "\(group)", "version": "\(version)"])
        return Logger(label: "lockstep") { _ in handler }
    }

    /// Nil unless this replica writes the lines of the running call.
    var writingLogger: Logger?
    let group: GroupID
    /// The replicas of the group, and then all members of the view, which may call without a replica.
    private var callers: [ClusterView.Member]
    private var callerPlace = 0
    /// A seed that differs for each group name.
    private let groupSeed: UInt64
    /// The number of the view in which the update runs.
    package private(set) var viewNumber: UInt64
    /// A seed that differs for each group name, each history and each view.
    private var viewSeed: UInt64 = 0

    init(view: ClusterView, group: GroupID) {
        callers = view.members
        self.group = group
        groupSeed = StableHash.of(group.name)
        viewNumber = view.number
        seedView()
    }

    private mutating func seedView() {
        viewSeed = StableHash.mix(history.map { StableHash.mix(groupSeed, $0.value) } ?? groupSeed, viewNumber)
    }

    /// Enters a view with these replicas, which all support `level`.
    mutating func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        callers = replicas + view.members
        callerPlace = 0
        viewNumber = view.number
        self.level = level
        seedView()
    }

    /// Returns an identifier that no other update gets, not even after a restore or in a new cluster.
    public mutating func uuid() -> UUID {
        // The version and the layout of a random UUID.
        UUID(
            high: random.next() & 0xFFFF_FFFF_FFFF_0FFF | 0x4000, low: random.next() & ~(3 << 62) | 1 << 63
        )
    }

    /// Sets the context for the next update.
    mutating func begin(stamp: Int64, position: UInt64, callerPlace: Int) {
        now = max(now, Timestamp(nanoseconds: stamp))
        version += 1
        client = nil
        self.callerPlace = callerPlace
        random = Random(seed: StableHash.mix(viewSeed, position))
    }

    /// Sets the context for a view change: an update that precedes all updates of the new view.
    mutating func begin(_ view: GroupView) {
        begin(stamp: view.change.time.nanoseconds, position: ~version, callerPlace: 0)
    }

    /// Sets the context for a query.
    mutating func beginQuery(callerPlace: Int) {
        client = nil
        self.callerPlace = callerPlace
        // A query may draw numbers for its own use.
        random = Random(seed: StableHash.mix(groupSeed, version))
    }
}

extension UpdateContext {
    /// The ``client`` and the ``caller`` of the running update.
    package var callerContext: CallerContext { CallerContext(caller, client: client) }

    /// Lets the running code see another caller; nil for a timer or a handler, which has no client.
    package mutating func assume(_ context: CallerContext?) {
        client = context?.client
        guard let context else { return }
        if let place = callers.firstIndex(where: { $0.incarnation == context.member.incarnation }) {
            callerPlace = place
        } else {
            callerPlace = callers.count
            callers.append(context.member.member(at: context.rank))
        }
    }

    /// Undoes ``assume(_:)``.
    package mutating func restoreCaller(of former: UpdateContext) {
        client = former.client
        callers = former.callers
        callerPlace = former.callerPlace
    }
}

// MARK: - As state of the replica

extension UpdateContext {
    private static let nowName = "lockstep.now"
    private static let versionName = "lockstep.version"
    private static let historyName = "lockstep.history"

    func write(to writer: inout StateWriter) {
        writer.write(now, named: Self.nowName)
        writer.write(version, named: Self.versionName)
        writer.write(history, named: Self.historyName)
    }

    mutating func read(from reader: StateReader) throws {
        now = try reader.read(Self.nowName, or: now)
        version = try reader.read(Self.versionName, or: version)
        history = try reader.read(Self.historyName, or: history)
    }
}
