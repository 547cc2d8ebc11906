import Lockstep
import LockstepCoreTesting
import LockstepLog
import LockstepSimulation
import Testing

@Suite("Groups that share segments")
struct SharedSegmentTests {
    private let quiet = (0..<10).map { "quiet \($0)" }

    /// Fills several segments with a busy group and some quiet ones, and drops the busy group's log.
    private func makeDirectory() throws -> SimulatedDirectory {
        let directory = SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: 1)))
        let manifest = Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)
        let store = try LogStore.open(SimulatedDisk(directory), .create(manifest), segmentBytes: 1 << 16)
        defer { store.close() }
        func snapshot(_ group: String) throws {
            try store.apply([(group, { @Sendable _ in })])
            let file = try store.makeSnapshot(at: store.manifest.groups[group]?.end ?? LogPosition())
            try file.finish()
            try store.apply([
                (
                    group,
                    { @Sendable in
                        $0.add(file.snapshot); $0.removeAll(before: file.snapshot)
                    }
                )
            ])
        }
        func append(_ byte: UInt8, to groups: [String], term: UInt64 = 1) throws {
            try store.append(
                groups.map { group in
                    var record = LogRecord(after: store.manifest.groups[group]?.end ?? LogPosition(), term: term)
                    [UInt8](repeating: byte, count: group == "busy" ? 20_000 : 1).withUnsafeBytes {
                        record.append(LogEntry(.update, sender: 0, time: 0, payload: $0))
                    }
                    return (group, record)
                })
        }
        for group in quiet + ["busy"] { try snapshot(group) }
        for byte in UInt8(0)..<7 {
            try append(byte, to: quiet + ["busy"], term: byte < 2 ? 1 : 2)
            guard byte == 1 else { continue }
            // A void entry stays in the first segment, between two that count.
            let first = try #require(try store.reader(of: quiet[0]).position(atIndex: 1))
            try store.apply([(quiet[0], { @Sendable in $0.truncate(to: first) })])
            try append(1, to: [quiet[0]], term: 2)
        }
        try snapshot("busy")
        return directory
    }

    private func entries(in store: LogStore, sharingReads: Bool = false) throws -> Set<[UInt8]> {
        try Set(
            quiet.map { group in
                var bytes: [UInt8] = []
                try store.reader(of: group, sharingReads: sharingReads ? { @Sendable in } : nil).forEachRecord(from: 0)
                {
                    $0.forEach { entry, _ in bytes += entry.payload }
                }
                return bytes
            })
    }

    @Test("A compaction frees the sparse segments, and a power failure at any access of it loses no entry")
    func compaction() throws {
        let original = try makeDirectory()
        for fatal in 1... {
            let directory = original.copy()
            let process = SimulatedDisk.Process()
            let store = try LogStore.open(SimulatedDisk(directory, in: process), .write, segmentBytes: 1 << 16)
            var accesses = 0
            process.willAccess = { _ in
                accesses += 1
                if accesses == fatal { process.kill() }
            }
            do { try store.apply(store.compact()) } catch { #expect(!process.isAlive) }
            let isComplete = process.isAlive
            process.kill()
            directory.failPower()
            let found = try LogStore.open(SimulatedDisk(directory), .read, segmentBytes: 1 << 16)
            try #require(try entries(in: found) == [Array(0..<7)], "access \(fatal)")
            guard isComplete else { continue }
            #expect(found.manifest.files.count { $0.hasPrefix("segment") } == 1 && fatal > 20)
            break
        }
    }

    @Test("A compaction leaves a damaged segment as it is")
    func damagedSegment() throws {
        let directory = try makeDirectory()
        let store = try LogStore.open(SimulatedDisk(directory), .write, segmentBytes: 1 << 16)
        let extent = try #require(store.manifest.groups[quiet[1]]?.extents.first)
        directory.flipBit(in: extent.segment.file, at: extent.bytes.upperBound - 1000)
        try store.apply(store.compact())
        #expect(store.manifest.groups[quiet[1]]?.extents.first == extent)
        #expect(throws: LogError.self) { try entries(in: store, sharingReads: true) }
    }

    @Test("Groups that share their reads access the disk about as often as one of them")
    func sharedReads() throws {
        let directory = try makeDirectory()
        let process = SimulatedDisk.Process()
        let store = try LogStore.open(SimulatedDisk(directory, in: process), .read)
        var accesses = 0
        process.willAccess = { _ in accesses += 1 }
        #expect(try entries(in: store) == [Array(0..<7)])
        let apart = exchange(&accesses, with: 0)
        #expect(try entries(in: store, sharingReads: true) == [Array(0..<7)])
        #expect(accesses < apart / 5)
    }
}
