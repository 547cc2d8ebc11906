import CLockstep
import Foundation
import LockstepCoreTesting
import LockstepLog
import LockstepTestSupport
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite(.timeLimit(.minutes(2)))
struct DataDirectoryTests {
    @Test("The checksum is CRC32C, with and without the processor's instruction")
    func checksum() {
        #expect(lockstep_crc32c(0, "123456789", 9) == 0xE306_9283)
        #expect(lockstep_crc32c_portable(lockstep_crc32c(0, "1234", 4), "56789", 5) == 0xE306_9283)
    }

    /// An overlay on tmpfs refuses every direct write, and other file systems refuse one that is no whole block.
    @Test("A file whose direct write is refused continues through the cache")
    func refusedDirectWrite() throws {
        let path = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        defer { #expect(throws: Never.self) { try FileManager.default.removeItem(atPath: path) } }
        let file = try LocalDisk(path).open("log", forWriting: true, isDirect: true)
        try [UInt8(1), 2, 3].withUnsafeBytes { try file.write($0, at: 0) }
        #expect(FileManager.default.contents(atPath: "\(path)/log") == Data([1, 2, 3]))
    }

    /// Runs a test on the directory of an ended node, and checks that it changes no file.
    private func withUntouchedDirectory(_ body: (DurableCluster) async throws -> Void) async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a")[0].add(1)
            await cluster.crash()
            let before = try cluster.files(of: "a")
            try await body(cluster)
            #expect(try cluster.files(of: "a") == before)
        }
    }

    @Test("The directory of another node or cluster is refused")
    func otherOwner() async throws {
        try await withUntouchedDirectory { cluster in
            #expect(await code { _ = try await cluster.start("a") { $0.name = "b" } } == .invalidConfiguration)
            #expect(await code { _ = try await cluster.start("a") { $0.cluster += "x" } } == .invalidConfiguration)
        }
    }

    @Test("A second node on one directory is refused")
    func twoNodes() async throws {
        try await withUntouchedDirectory { cluster in
            _ = try await cluster.start("a")
            let error = await #expect(throws: LockstepError.self) { try await cluster.start("a") }
            #expect(error?.cause as? LogError == .locked(cluster.directory(of: "a")))
        }
    }

    @Test("A directory with another history of the group is refused")
    func otherHistory() async throws {
        try await withUntouchedDirectory { cluster in
            try await cluster.startDiary(on: "b")[0].add(2)
            #expect(await code { _ = try await cluster.startDiary(on: "a") } == .incompatible)
        }
    }

    @Test("A group with a log cannot be hosted in memory")
    func inMemory() async throws {
        try await withUntouchedDirectory { cluster in
            #expect(
                await code { _ = try await cluster.startDiary(on: "a", options: GroupOptions()) }
                    == .invalidConfiguration)
        }
    }

    @Test("A durable group needs a data directory and the same durability on all members")
    func settings() async throws {
        try await DurableCluster.with { cluster in
            let node = try await cluster.start("a") { $0.dataDirectory = nil }[0]
            #expect(
                await code {
                    _ = try await node.host("diary", options: DurableCluster.options) { Diary(actorSystem: $0) }
                } == .invalidConfiguration)
            _ = try await node.host("diary") { Diary(actorSystem: $0) }
            #expect(await code { _ = try await cluster.startDiary(on: "b") } == .incompatible)
        }
    }

    @Test("The error for a data directory that cannot be created gives its path")
    func unwritable() async throws {
        try await DurableCluster.with { cluster in
            let error = await #expect(throws: LockstepError.self) {
                try await cluster.start("a") { $0.dataDirectory = "/proc/data" }
            }
            #expect(error?.code == .storageFailed && error?.message.contains("/proc/data") == true)
        }
    }

    @Test("A group whose stored vote or schema cannot be read is refused", arguments: ["vote", "methods"])
    func unreadableMetadata(field: String) async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a")[0].add(1)
            await cluster.crash()
            // The field gets another last letter, as if another release had renamed it.
            var metadata = try cluster.history(at: "a").metadata
            let names = metadata.ranges(of: Array(field.utf8))
            try #require(!names.isEmpty)
            for name in names { metadata[name.upperBound - 1] += 1 }
            let store = try LogStore.open(LocalDisk(cluster.directory(of: "a")), .write)
            try store.change { $0.groups["diary"]?.metadata = metadata }
            store.close()

            let error = await #expect(throws: LockstepError.self) { try await cluster.startDiary(on: "a") }
            #expect(error?.code == .storageFailed)
            #expect(error?.message.contains("metadata of the group \"diary\"") == true)
        }
    }

    @Test("A directory of an older format is refused with both formats, and none of its bytes changes")
    func olderFormat() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a")[0].add(1)
            await cluster.crash()
            let directory = cluster.directory(of: "a")
            let older = Manifest.format - 1
            for name in ["manifest-a", "manifest-b"] { try setFormat(older, ofManifestAt: "\(directory)/\(name)") }
            let before = try cluster.files(of: "a")

            let error = await #expect(throws: LockstepError.self) { _ = try await cluster.start("a") }
            #expect(error?.code == .incompatible)
            for part in ["\"\(directory)\"", "older format \(older)", "needs format \(Manifest.format)", "move"] {
                #expect(error?.message.contains(part) == true, "\(part)")
            }
            // Backups, mirrors, witnesses and the `log` commands open their directories in these ways.
            for access in [LogStore.Access.read, .write] {
                #expect(throws: LogError.olderFormat(directory, format: older)) {
                    _ = try LogStore.open(LocalDisk(directory), access)
                }
            }
            #expect(try cluster.files(of: "a") == before)
        }
    }

    /// Replaces the format in the header of a manifest, and the header's checksum. The header begins with the words checksum, size and format.
    private func setFormat(_ format: UInt64, ofManifestAt path: String) throws {
        var bytes = try Data(contentsOf: URL(filePath: path))
        bytes.withUnsafeMutableBytes { (header: UnsafeMutableRawBufferPointer) in
            let size = Int(header.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
            header.storeBytes(of: format, toByteOffset: 16, as: UInt64.self)
            let checked = Array(header[8..<size])
            header.storeBytes(of: UInt64(lockstep_crc32c(0, checked, checked.count)), as: UInt64.self)
        }
        try bytes.write(to: URL(filePath: path))
    }

    @Test("A data directory of a newer format is refused")
    func newerFormat() async throws {
        try await DurableCluster.with { cluster in
            try makeDataDirectory(ofFormat: Manifest.format + 1, at: cluster.directory(of: "a"))
            #expect(await code { _ = try await cluster.start("a") } == .incompatible)
        }
    }

    @Test("A node whose disk hangs while it receives a snapshot leaves, although its log has nothing to write")
    func hangingDisk() async throws {
        try await DurableCluster.with { cluster in
            var configuration = cluster.configuration(of: "a", expecting: 1)
            configuration.diskTimeout = .milliseconds(20)
            let disk = HangingDisk(real: LocalDisk(cluster.directory(of: "a")))
            defer { disk.gate.signal() }
            let node = try await NodeLog.open(disk, for: configuration, logger: cluster.lines.logger)
            let log = try GroupLog("diary", Diary.schema, build: 0, GroupOptions.SnapshotPolicy(), in: node) { _ in }
            node["diary"] = log
            log.beginSession {}.isBehind = true
            try node.start()
            while node.ending == nil { try await Task.sleep(for: .milliseconds(10)) }
            #expect(node.ending?.message.contains("`diskTimeout`") == true)
        }
    }

    @Test("A directory counts as unused only if it is missing, empty, or the root of a new file system")
    func unusedDirectory() throws {
        try withExtendedLifetime(TemporaryFolder()) { folder in
            let path = folder.path + "/target"
            try LocalDisk(path).checkIsUnused()
            try FileManager.default.createDirectory(atPath: path + "/lost+found", withIntermediateDirectories: true)
            try LocalDisk(path).checkIsUnused()
            try Data().write(to: URL(filePath: path + "/notes"))
            #expect(throws: LogError.notEmpty(path)) { try LocalDisk(path).checkIsUnused() }
            #expect(throws: LogError.self) { try LocalDisk(path + "/notes").checkIsUnused() }
        }
    }

    @Test("A node without a durable group writes nothing")
    func unused() async throws {
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a", options: GroupOptions())[0].add(1)
            #expect(try cluster.files(of: "a").isEmpty)
        }
    }

    @Test(
        "Snapshots are kept by count, size or age",
        arguments: [
            (GroupOptions.SnapshotPolicy.Retention.snapshots(2), [2, 3]), (.bytes(1), [3]),
            (.age(.nanoseconds(1)), [2, 3]),
            (.everything, [0, 1, 2, 3]),
        ] as [(GroupOptions.SnapshotPolicy.Retention, [UInt64])])
    func retention(_ retention: GroupOptions.SnapshotPolicy.Retention, kept: [UInt64]) async throws {
        var options = DurableCluster.options
        options.snapshots.retention = retention
        try await DurableCluster.with { cluster in
            for number in 1...3 {
                let diary = try await cluster.startDiary(on: "a", options: options)[0]
                #expect(try await diary.add(number) == number)
                try await diary.group.takeSnapshot()
                await cluster.crash()
            }
            let history = try cluster.history(at: "a")
            #expect(history.snapshots.map(\.position.version) == kept && history.extents.count == kept.count - 1)
            #expect(try cluster.files(of: "a").keys.count { $0.lastPathComponent.hasPrefix("snapshot-") } == kept.count)
        }
    }

    @Test(
        "A snapshot is taken when the log reaches its size limit or the interval has passed", arguments: [true, false])
    func due(isBySize: Bool) async throws {
        var options = DurableCluster.options
        if isBySize { options.snapshots.logBytes = 40_000 } else { options.snapshots.interval = .milliseconds(300) }
        try await DurableCluster.with { cluster in
            try await cluster.startDiary(on: "a", options: options)[0].add(0..<20)
            while try cluster.history(at: "a").snapshots.last?.position.version == 0 {
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }
}

/// An empty directory in which the opening of a file blocks until the gate opens, and then fails.
private struct HangingDisk: Disk {
    let real: LocalDisk
    let gate = DispatchSemaphore(value: 0)

    var path: String { real.path }
    var blockBytes: Int { real.blockBytes }

    func open(_ name: String, forWriting: Bool, isDirect: Bool) throws(LogError) -> any DiskFile {
        if forWriting { gate.wait() }
        throw .failed("open", name, errno: EIO)
    }

    func lock() throws(LogError) -> any Sendable { try real.lock() }
    func list() throws(LogError) -> [String] { try real.list() }
    func remove(_ name: String) throws(LogError) { try real.remove(name) }
    func sync() throws(LogError) { try real.sync() }
    func directory(at path: String) -> any Disk { real.directory(at: path) }
}
