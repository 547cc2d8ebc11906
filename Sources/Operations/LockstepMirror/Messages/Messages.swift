import Lockstep
import LockstepLog

/// The times of the protocol, in nanoseconds. `docs/internals/mirror.md` has the rules.
enum Pace {
    /// The time for which a lease lets a node serve, counted from its request.
    static let leaseTerm: Int64 = 5_000_000_000
    /// The time for which a grantor counts on a lease, which allows for clocks that differ in speed by a tenth.
    static let grantTerm = leaseTerm / 10 * 11
    /// The interval at which a node asks for its lease.
    static let renewal: Int64 = 500_000_000
    /// The interval of periodic work, and of attempts to connect.
    static let tick: Int64 = 100_000_000
    /// The silence after which a connection is given up.
    static let silenceMax: Int64 = 3_000_000_000
}

/// The number by which a mirror and a member refer to one transfer of a group's log.
typealias Stream = UInt64

/// A mirror's message to a member of the primary cluster.
@Wire
enum MirrorMessage: Codable, Sendable {
    case hello(Greeting)
    /// Opens a second connection, on which no entries can delay a request for a lease.
    case helloForLeases(Greeting)
    /// Asks for a report, and for the entries that have been committed.
    case poll(round: UInt64, Lag)
    /// Asks for a group's entries after the end of an outline, or from a snapshot on if there is no outline.
    case follow(Stream, group: String, LogOutline?)
    case unfollow(Stream)
    /// Asks for a snapshot at an index or after it, as soon as the member has one.
    case wantSnapshot(Stream, from: UInt64, resuming: SnapshotProgress?)
    /// Answers ``MemberMessage/askLease(_:)`` with the time of that request.
    case grant(Int64)
    /// Stops the member for a planned promotion, or lets it serve again.
    case pause(Bool)
    /// The member must end for good, if it is still in the view of this number.
    case supersede(view: UInt64)
}

/// A member's message to its mirror.
@Wire
enum MemberMessage: Codable, Sendable {
    /// `isBound` is false if the member has no mirror yet.
    case welcome(MirrorPolicy, promotions: Int, isBound: Bool)
    /// The member has recorded whether it is paused.
    case paused(Bool)
    /// The member will never serve this mirror.
    case refusal(String, isReplaced: Bool)
    /// Asks for a lease. The time is that of the member's monotonic clock.
    case askLease(Int64)
    case report(Report)
    /// The entries of a stream begin at a position, and not at the end of the mirror's log.
    case begin(Stream, LogPosition, LogOutline)
    case metadata(Stream, [UInt8])
    case record(Stream, start: LogPosition, end: LogPosition, [UInt8])
    /// Begins a snapshot, or goes on with one. Its frames follow. One snapshot at a time is on its way.
    case snapshot(Stream, Snapshot, isResumed: Bool)
    case frame([UInt8])
    case layerEnd
    /// The member's log lacks entries that the mirror has.
    case diverged(Stream)
    /// The member cannot go on with a stream.
    case dropped(Stream)
    /// False if the member's view has changed. The member may have ended all the same.
    case superseded(Bool)
}

/// A mirror's first message.
struct Greeting: Codable, Sendable {
    let mirror: UInt64
    /// The mirrors that an operator has declared lost.
    let replaced: Set<UInt64>
    /// The number of times that the mirror's directory has been opened. It tells a late greeting from the present one.
    let session: UInt64
    /// The number of promotions that the cluster has had, as far as its members have told the mirror.
    let promotions: Int
}

/// The part of a member's snapshot that a mirror has.
struct SnapshotProgress: Codable, Sendable {
    let snapshot: Snapshot
    /// The number of whole layers, and of frames of the next layer.
    var layers = 0
    var frames = 0
}

/// The distance of a mirror from its primary cluster.
@Wire
struct Lag: Codable, Sendable {
    /// Nil if the mirror has no state to promote yet.
    var nanoseconds: Int64?
    var bytes = 0
    var obstacle: String?
}

/// A member's answer to a poll. It has only the changes since the member's last report.
@Wire
struct Report: Codable, Sendable {
    let round: UInt64
    /// False if the member may have been left out of its cluster. The report then says nothing about groups.
    var isCurrent = false
    /// The member's wall clock before it has read the logs, in nanoseconds since 1970.
    let time: Int64
    /// The number of the member's view, and the incarnations of its members that host groups.
    let view: UInt64
    let hosts: [UInt64]
    var changed: [String: Standing] = [:]
    var removed: [String] = []
    /// Nil if the deletions have not changed.
    var deleted: [DeletedHistory]?
    /// The approximate bytes that the member has yet to send.
    var backlogBytes = 0
}

/// The state of a durable group on one member.
@Wire
enum Standing: Codable, Sendable, Equatable {
    /// The member has every entry that has run anywhere. Its log ends at this index.
    case held(origin: UInt64, end: UInt64)
    /// The group runs without this member, or may run later.
    case expected
    /// Only data directories have the group, because the present release does not host it. The log of that history ends at
    /// the version.
    case dormant(origin: UInt64, version: UInt64)

    var isDormant: Bool { if case .dormant = self { true } else { false } }
}

/// A request to a witness.
@Wire
enum WitnessRequest: Codable, Sendable {
    /// A node asks for a lease. The time is that of the node's monotonic clock.
    case lease(Int64, promotions: Int, replaced: Set<UInt64>)
    /// A mirror stops the leases of its primary cluster. The attempt is a random number that its directory keeps. A trial
    /// only asks whether the witness would agree.
    case revoke(promotions: Int, mirror: UInt64, attempt: UInt64, isTrial: Bool)
}

/// A witness's answer.
@Wire
enum WitnessAnswer: Codable, Sendable {
    case grant(Int64)
    /// The mirror of the node's cluster was promoted. Only clusters with this many promotions get leases.
    case superseded(least: Int)
    /// The last lease ends in this many nanoseconds.
    case revoked(wait: Int64)
    case refusal(String)
}

extension ChannelAddress {
    /// Returns the place at which a witness listens.
    static func ofWitness(at port: NodeAddress) -> ChannelAddress { ChannelAddress(id: 0, port: port) }
}

extension Manifest {
    /// Returns the record of a node, a mirror or a witness; nil if the directory has none.
    func record<Record: Decodable>() throws -> Record? { try mirroring.map { try WireReader.value(in: $0) } }
}
