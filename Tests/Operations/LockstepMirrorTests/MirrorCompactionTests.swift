import Lockstep
import LockstepLog
import LockstepSimulation
import LockstepTesting
import Testing

@testable import LockstepMirror

@Suite("The compaction of a mirror's log")
struct MirrorCompactionTests {
    private let megabytes = 60

    /// Fills segments with the entries of two groups, and drops one of these groups.
    private func makeDirectory(keptPercent: Int) throws -> MirrorDirectory {
        let disk = SimulatedDisk(SimulatedDirectory("/mirror", random: SharedRandom(SeededRandom(seed: 1))))
        let directory = try MirrorDirectory(on: disk, cluster: "east")
        try directory.store.apply(["kept", "dropped"].map { ($0, { @Sendable _ in }) })
        for _ in 0..<megabytes {
            for (group, percent) in [("kept", keptPercent), ("dropped", 100 - keptPercent)] {
                var record = LogRecord(after: try #require(directory.groups[group]).end, term: 1)
                [UInt8](repeating: 1, count: percent * 10_000).withUnsafeBytes {
                    record.append(LogEntry(.update, sender: 0, time: 0, payload: $0))
                }
                directory.append(record, to: group)
            }
            try directory.flush()
        }
        directory.change { $0.groups["dropped"] = nil }
        try directory.flush()
        return directory
    }

    private func segments(in directory: MirrorDirectory) -> Int {
        directory.store.manifest.files.count { $0.hasPrefix("segment") }
    }

    @Test(
        "A group does not keep the dropped entries of a busier group, and one step frees few segments",
        arguments: [5, 35])
    func sparseSegments(keptPercent: Int) throws {
        let directory = try makeDirectory(keptPercent: keptPercent)
        #expect(segments(in: directory) == 8)
        try directory.compact()
        #expect(segments(in: directory) == 4)
        try directory.compact()
        #expect(segments(in: directory) == 1)

        var entries = 0
        try directory.store.reader(of: "kept").forEachRecord(from: 0) { $0.forEach { _, _ in entries += 1 } }
        #expect(entries == megabytes)
    }

    @Test("Segments that are mostly needed are not copied")
    func denseSegments() throws {
        let directory = try makeDirectory(keptPercent: 60)
        try directory.compact()
        #expect(segments(in: directory) == 8)
    }
}
