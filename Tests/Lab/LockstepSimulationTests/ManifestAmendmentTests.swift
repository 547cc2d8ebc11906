import Lockstep
import LockstepCoreTesting
import LockstepSimulation
import Synchronization
import Testing

@testable import LockstepLog

@Suite("Amendments of the manifest")
struct ManifestAmendmentTests {
    private let empty = Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)

    private func makeDirectory(seed: UInt64 = 1) -> SimulatedDirectory {
        SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: seed)))
    }

    private func change(_ group: Int, to byte: UInt8) -> LogStore.Change {
        ("g\(group)", { @Sendable in $0.metadata = Array(repeating: byte, count: 300) })
    }

    private func open(_ disk: SimulatedDisk, _ access: LogStore.Access) throws -> LogStore {
        try LogStore(disk, access, coding: .wire, segmentBytes: 1 << 14)
    }

    @Test(
        "A new group costs two syncs and a few times its own bytes, and an empty change costs nothing",
        arguments: [20, 200])
    func cost(count: Int) throws {
        let bytes = Mutex(0)
        let coding = ManifestCoding(
            encode: { manifest in
                let encoded = ManifestCoding.wire.encode(manifest)
                bytes.withLock { $0 += encoded.count }
                return encoded
            }, decode: ManifestCoding.wire.decode)
        let process = SimulatedDisk.Process()
        let store = try LogStore(
            SimulatedDisk(makeDirectory(), in: process), .create(empty), coding: coding, segmentBytes: 1 << 14)
        try store.apply([])
        var syncs = 0
        process.willAccess = { isSync in if isSync { syncs += 1 } }
        for group in 0..<count {
            try store.apply([change(group, to: 1)])
            try store.apply([change(group, to: 1)])
        }
        let written = bytes.withLock { $0 }
        #expect(syncs == 2 * count)
        #expect(written < 5 * ManifestCoding.wire.encode(store.manifest).count)
    }

    @Test("A power failure at any access keeps every finished change, and the entries of the other groups")
    func powerFailure() throws {
        for fatal in UInt64(1)... {
            let directory = makeDirectory(seed: fatal)
            let process = SimulatedDisk.Process()
            let store = try open(SimulatedDisk(directory, in: process), .create(empty))
            try store.apply((0..<4).map { change($0, to: 0) })
            var accesses: UInt64 = 0
            process.willAccess = { _ in
                accesses += 1
                if accesses == fatal { process.kill() }
            }
            do {
                for step in 1...5 {
                    var record = LogRecord(after: store.reader(of: "g0").history.end, term: 1)
                    [UInt8(1)].withUnsafeBytes { record.append(LogEntry(.update, sender: 0, time: 0, payload: $0)) }
                    try store.append([("g0", record)])
                    try store.apply([change(step, to: 1)])
                }
            } catch {
                #expect(!process.isAlive)
            }
            let isComplete = process.isAlive
            process.kill()
            directory.failPower()
            let found = try open(SimulatedDisk(directory), .read).manifest.groups
            for (name, finished) in store.manifest.groups {
                let history = try #require(found[name], "access \(fatal)")
                #expect(!history.isDamaged, "access \(fatal)")
                #expect(history.end.index >= finished.end.index, "access \(fatal)")
                #expect(history.metadata[0] >= finished.metadata[0], "access \(fatal)")
            }
            if isComplete { break }
        }
    }

    @Test("A copy with a flaw in its last amendment is damaged, and does not pass for an older manifest")
    func damage() throws {
        let directory = makeDirectory()
        let disk = SimulatedDisk(directory)
        let store = try open(disk, .create(empty))
        try store.apply((0..<4).map { change($0, to: 0) })
        let wholeSize = try disk.open("manifest-a", forWriting: false, isDirect: false).size()
        try store.apply([change(0, to: 1)])

        directory.flipBit(in: "manifest-a", at: wholeSize + 100)
        let found = try open(disk, .read)
        #expect(found.damagedManifests == ["manifest-a"])
        #expect(found.manifest.groups == store.manifest.groups)
        directory.flipBit(in: "manifest-b", at: wholeSize + 100)
        #expect(throws: LogError.self) { try open(disk, .read) }
    }
}
