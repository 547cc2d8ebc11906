import Glibc
import Lockstep
import LockstepCollections
import LockstepCoreTesting
import LockstepLog
import LockstepProcessCluster

/// Leads three member processes through the steps of `lockstep-perf state`, with one kind of collection.
struct StateMeasurement {
    /// The time that a step may take.
    static let timeout = Duration.seconds(300)

    /// The measured values. Times are nanoseconds, and sizes are bytes.
    struct Figures {
        /// The longest call while nothing else happens but the audit.
        var audit: UInt64 = 0
        /// The longest call during a snapshot.
        var snapshot: UInt64 = 0
        /// The longest call during a status with a hash.
        var status: UInt64 = 0
        /// The longest call during a join.
        var join: UInt64 = 0
        /// The most memory of any member after the accounts were opened.
        var restBytes: UInt64 = 0
        /// The most memory of any member at any time before the restart.
        var peakBytes: UInt64 = 0
        /// The size of a whole snapshot.
        var wholeBytes: UInt64 = 0
        /// The bytes written for the next snapshot, after a hundredth of the accounts have changed.
        var nextBytes: UInt64 = 0
        var restart: UInt64 = 0
        /// The time of a million lookups, outside any group.
        var lookups: UInt64 = 0
        /// The time of a million writes, outside any group.
        var writes: UInt64 = 0
    }

    private let members: SteppedMembers
    private let accounts: Int
    private let collection: BankCollection

    init(_ collection: BankCollection, _ options: StateCommand) throws {
        accounts = options.accounts
        self.collection = collection
        members = try SteppedMembers(
            StateMember.name, ["accounts": "\(accounts)", "collection": collection.rawValue], in: options.directory,
            timeout: Self.timeout)
    }

    func run() throws -> Figures {
        var figures = Figures()
        (figures.lookups, figures.writes) = timeOperations()
        try members.startAll()
        try members.perform(StateStep.fill, onFirst: 1)
        try members.perform(StateStep.takeSnapshot)
        figures.restBytes = try members.perform(StateStep.readMemory)["resident"].reduce(0, max)
        figures.audit = try longestCall { sleep(2) }
        figures.snapshot = try longestCall { try members.perform(StateStep.takeSnapshot) }
        figures.status = try longestCall { try members.perform(StateStep.hashState) }
        figures.join = try longestCall {
            members.killLast()
            let disk = directory(of: members.names.count - 1)
            for name in try disk.list() { try disk.remove(name) }
            try check(members.startAll())
        }
        try members.perform(StateStep.takeSnapshot)
        try members.perform(StateStep.changeHundredth, onFirst: 1)
        try members.perform(StateStep.takeSnapshot)
        let snapshots = try LogStore.open(directory(of: 0), .read).reader(of: "bank").history.snapshots
        figures.wholeBytes = UInt64(snapshots[0].bytes)
        figures.nextBytes = UInt64(snapshots.last?.top.bytes ?? 0)
        figures.peakBytes = try members.perform(StateStep.readMemory)["peak"].reduce(0, max)
        figures.restart = try timeRestart()
        return figures
    }

    private func directory(of member: Int) -> LocalDisk {
        LocalDisk(members.dataDirectory(of: member))
    }

    private func longestCall(during event: () throws -> Void) throws -> UInt64 {
        try members.perform(StateStep.beginTransfers, onFirst: 1)
        try event()
        return try members.perform(StateStep.endTransfers, onFirst: 1)["longest"][0]
    }

    private func check(_ starts: [SteppedMembers.Figures]) throws {
        guard starts["accounts"].allSatisfy({ $0 == accounts }) else {
            throw members.failure("\(accounts) accounts were opened, and members came back with \(starts["accounts"]).")
        }
    }

    /// Returns the time from the start of all processes until each has answered a query.
    private func timeRestart() throws -> UInt64 {
        let before = try members.perform(StateStep.hashState)["hash"]
        members.killLast(members.names.count)
        let start = Stopwatch()
        try check(members.startAll())
        let time = start.nanoseconds
        guard try Set(before + members.perform(StateStep.hashState)["hash"]).count == 1 else {
            throw members.failure("The members' states differ from each other, or from those before the restart.")
        }
        return time
    }

    private func timeOperations() -> (lookups: UInt64, writes: UInt64) {
        let count = min(accounts, 1_000_000)
        let keys = (0..<count).map { _ in Account.key(.random(in: 0..<count)) }
        func time(_ operation: (String) -> Void) -> UInt64 {
            (0..<5).map { _ in
                let start = Stopwatch()
                keys.forEach(operation)
                return start.nanoseconds * 1_000_000 / UInt64(count)
            }.median
        }
        let entries = (0..<count).lazy.map { (key: Account.key($0), value: Account($0)) }
        var sum: Int64 = 0
        defer { precondition(sum > 0, "the lookups must have found accounts") }
        if collection == .map {
            var map = ReplicatedMap(entries)
            return (time { sum += map[$0]?.balance ?? 0 }, time { map[$0]?.balance += 1 })
        }
        var dictionary = Dictionary(uniqueKeysWithValues: entries.map { ($0, $1) })
        return (time { sum += dictionary[$0]?.balance ?? 0 }, time { dictionary[$0]?.balance += 1 })
    }
}
