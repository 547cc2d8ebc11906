import DequeModule
import Synchronization

/// Finds out whether the replicas of a group are still equal.
///
/// At versions that all members know, each hashes its state and reports the hash in the group's order. A member that
/// gets a report compares it with its own for that version: it has executed every update that the reporter had.
struct StateAudit {
    /// The hash of a whole state, and of each property.
    struct Report: Sendable, Equatable {
        struct Field: Sendable, Equatable {
            /// The hash of the property's name.
            let name: UInt64
            let hash: UInt64
        }

        let version: UInt64
        let hash: UInt64
        let fields: [Field]
    }

    /// The hash of this replica's state, and when the work on it began and ended.
    struct Hash {
        let hasher: StateHasher
        let version: UInt64
        let began: Int64
        let ended: Int64
    }

    /// Versions between two reports; 0 for none.
    private let interval: UInt64
    /// The number of times that the interval is doubled, because hashing takes too much of the time.
    private var thinning: UInt64 = 0
    private var lastHashed: Int64 = 0
    /// Reports of other members on versions that this node has still to hash.
    private var early: [String: Report] = [:]
    /// The newest reports of this node, the latest last.
    private var own: Deque<Report> = []
    private var ownMax: Int { leavesOut ? 16 : 1 << 14 }
    /// The last version at which each other member had the same state.
    private var agreedVersions: [String: UInt64] = [:]
    private var firstDifference: GroupStatus.Divergence?
    /// The version at which the replica was last given its state.
    private(set) var restoredVersion: UInt64 = 0
    /// The names of the present replicas whose state has been equal to this replica's state.
    private(set) var onceEqual: Set<String> = []
    /// A key at which the replicas differ, by the name of its collection.
    private var keys: [String: String] = [:]
    /// The properties' names by their hashes.
    private var names: [UInt64: String] = [:]
    let leavesOut: Bool

    init(interval: Int, leavesOut: Bool = true) {
        self.interval = UInt64(interval)
        self.leavesOut = leavesOut
    }

    var divergence: GroupStatus.Divergence? {
        var divergence = firstDifference
        divergence?.keys = keys
        return divergence
    }

    /// True if the state of this version is to be hashed.
    @inline(__always)
    func isDue(_ version: UInt64) -> Bool {
        let step = interval << thinning
        // A division would take longer than many updates.
        return step & (step &- 1) == 0 ? step > 0 && version & (step &- 1) == 0 : version % step == 0
    }

    /// Notes the hash of a version; returns the report for the other members.
    mutating func note(_ hash: Hash) -> Report {
        let hasher = hash.hasher
        let duration = hash.ended - hash.began
        // Hashing may take a hundredth of the time.
        if leavesOut, duration > (hash.began - lastHashed) / 100 {
            thinning = min(thinning + 1, 20)
        } else if thinning > 0, duration < (hash.began - lastHashed) / 400 {
            thinning -= 1
        }
        lastHashed = hash.ended
        for field in hasher.fields where names[field.nameHash] == nil { names[field.nameHash] = field.name }
        let fields = hasher.fields.map { Report.Field(name: $0.nameHash, hash: $0.hash) }
        let report = Report(version: hash.version, hash: hasher.finalize(), fields: fields)
        own.append(report)
        if own.count > ownMax { own.removeFirst() }
        return report
    }

    /// Compares another member's report with this node's.
    ///
    /// - Returns: The properties that differ, and whether they have become the ``divergence``.
    mutating func compare(_ report: Report, of member: String, except ignored: Set<String> = []) -> (
        properties: [String], isNew: Bool
    ) {
        guard let mine = own.last(where: { $0.version == report.version }) else {
            let lastHashed = own.last?.version ?? 0
            if report.version > lastHashed { early[member] = report }
            return ([], false)
        }
        let properties = Set(mine.differences(from: report).compactMap { names[$0] }).subtracting(ignored).sorted()
        guard !properties.isEmpty else {
            agreedVersions[member] = report.version
            onceEqual.insert(member)
            if firstDifference?.member == member { firstDifference?.isRepaired = true }
            return ([], false)
        }
        guard firstDifference?.isRepaired != false else { return (properties, false) }
        if firstDifference != nil { keys = [:] }
        let first = min((agreedVersions[member] ?? 0) + 1, report.version)
        firstDifference = GroupStatus.Divergence(
            member: member, versions: first...report.version, properties: properties)
        return (properties, true)
    }

    /// Records a key at which the replicas differ. Returns true if it is the first such key of its property.
    mutating func note(key: String, of property: String) -> Bool { keys.updateValue(key, forKey: property) == nil }

    /// Forgets that some members, which have left the group, have had an equal state.
    mutating func forget(_ members: [String]) { onceEqual.subtract(members) }

    /// Forgets the hashes of a state that was replaced.
    mutating func forgetHashes(upTo version: UInt64) {
        own = []
        restoredVersion = version
    }

    /// The reports of a version that came before this node had hashed it.
    mutating func takeEarly(of version: UInt64) -> [String: Report] {
        defer { early = early.filter { $0.value.version > version } }
        return early.filter { $0.value.version == version }
    }
}

/// The hash of a large state, which another thread makes while the replica goes on.
final class LargeStateHash: Sendable {
    private enum Progress {
        case none, underWay
        case finished(StateAudit.Hash)
    }

    private let progress = Mutex(Progress.none)

    /// Begins to hash the state captured now, unless a hash is under way.
    func begin(version: UInt64, capture: () -> @Sendable () -> StateHasher) {
        let isFree = progress.withLock { progress in
            guard case .none = progress else { return false }
            progress = .underWay
            return true
        }
        guard isFree else { return }
        let hash = capture()
        BlockingThread.run(named: "lockstep-hash") { [self] in
            let began = now()
            let hasher = hash()
            let finished = StateAudit.Hash(hasher: hasher, version: version, began: began, ended: now())
            progress.withLock { $0 = .finished(finished) }
        }
    }

    /// Takes the finished hash; nil if there is none.
    func take() -> StateAudit.Hash? {
        progress.withLock { progress in
            guard case .finished(let hash) = progress else { return nil }
            progress = .none
            return hash
        }
    }
}

extension StateAudit.Report {
    /// The properties that both have and that differ, by the hashes of their names. Another release may have others.
    fileprivate func differences(from other: StateAudit.Report) -> [UInt64] {
        guard hash != other.hash else { return [] }
        let theirs = Dictionary(other.fields.map { ($0.name, $0.hash) }) { first, _ in first }
        return fields.filter { field in theirs[field.name].map { $0 != field.hash } ?? false }.map(\.name)
    }
}

// MARK: - On the wire

extension StateAudit.Report {
    /// The report, encoded as a message for the ring.
    var message: [UInt8] {
        var writer = WireWriter()
        CallHeader(.report).write(to: &writer)
        writer.writeFixed(version)
        writer.writeFixed(hash)
        for field in fields {
            writer.writeFixed(field.name)
            writer.writeFixed(field.hash)
        }
        return writer.bytes
    }

    /// Decodes a report; nil if the message is malformed.
    init?(_ payload: UnsafeRawBufferPointer) {
        let words = (payload.count - CallHeader.size) / 8
        guard words >= 2, words % 2 == 0, (payload.count - CallHeader.size) % 8 == 0 else { return nil }
        func word(_ index: Int) -> UInt64 {
            UInt64(littleEndian: payload.loadUnaligned(fromByteOffset: CallHeader.size + index * 8, as: UInt64.self))
        }
        version = word(0)
        hash = word(1)
        fields = stride(from: 2, to: words, by: 2).map { Field(name: word($0), hash: word($0 + 1)) }
    }
}
