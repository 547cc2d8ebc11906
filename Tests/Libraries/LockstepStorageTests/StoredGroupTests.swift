import FoundationEssentials
import LockstepLog
import LockstepProcesses
@_spi(Services) import LockstepShards
import LockstepStorage
import LockstepTesting
import Synchronization
import Testing

/// A value outside the actor, on which an update wrongly depends.
private let ink = Atomic(0)

@Replicated
distributed actor Stamps {
    private var stamps = StoredMap<Int, Int>()

    distributed func stamp() { stamps[0] = ink.load(ordering: .relaxed) }
    distributed func pass() {}
}

@Suite("Groups with stored maps", .timeLimit(.minutes(2)))
struct StoredGroupTests {
    @Test("After a crash of all nodes each update has run once, whether it was before or after the snapshot")
    func restart() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }
            try await archive["a"].add(0..<300)
            try await archive["a"].group.takeSnapshot()
            try await archive["a"].add(300..<600)
            try await archive["b"].group.takeSnapshot()
            try await cluster.restart()
            for name in cluster.names { #expect(try await archive[name].has(exactly: 0..<600)) }
        }
    }

    @Test("A node with an empty directory, or without any, gets all rows", arguments: [true, false])
    func transfer(isDurable: Bool) async throws {
        try await withTestCluster(of: 3, durable: isDurable) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }
            let directory = try cluster.directory(of: "c")
            for start in [0, 300] {
                try await archive["a"].add(start..<start + 300)
                for name in cluster.names where isDurable { try await archive[name].group.takeSnapshot() }
            }
            try await cluster.crash(["c"])
            if isDurable { try FileManager.default.moveItem(atPath: directory, toPath: directory + "-lost") }
            try await cluster.start(["c"])
            #expect(try await archive["c"].has(exactly: 0..<600))
            guard isDurable else { return }
            let snapshots = try history(in: directory).snapshots
            #expect(!Set(snapshots[0].databaseFiles).isDisjoint(with: snapshots[1].databaseFiles))
        }
    }

    @Test("A node that needs a second snapshot keeps the files of the first")
    func secondTransfer() async throws {
        var options = GroupOptions(durability: .everyMember)
        options.snapshots.retention = .snapshots(1)
        try await withTestCluster(of: 3, durable: true) { cluster in
            let archive = try await cluster.host("archive", options: options) { Archive(actorSystem: $0) }
            var files: [Set<URL>] = []
            for start in [0, 300] {
                try await cluster.crash(["c"])
                try await archive["a"].add(start..<start + 300)
                for name in ["a", "b"] { try await archive[name].group.takeSnapshot() }
                try await cluster.start(["c"])
                #expect(try await archive["c"].has(exactly: 0..<start + 300))
                files.append(Set(try databaseFiles(named: ".blob", in: cluster.directory(of: "c"))))
            }
            #expect(!files[0].isEmpty && files[0].isStrictSubset(of: files[1]))
        }
    }

    @Test("The files of a transfer that will not resume are removed")
    func leftoverFiles() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }
            try await archive["a"].add(0..<1)
            let directory = try cluster.directory(of: "a")
            try await cluster.crash(["a"])
            let store = try LogStore.open(LocalDisk(directory), .write)
            let writer = try DatabaseFile.Writer(named: "1.blob", identity: 1, in: store)
            try store.apply([("archive", { @Sendable in $0.receivedFiles = [writer.result] })])
            store.close()
            #expect(try store.disk.list().contains(writer.result.file))
            try await cluster.start(["a"])
            try await archive["a"].add(1..<2)
            #expect(try !store.disk.list().contains(writer.result.file))
        }
    }

    @Test(
        "A backup does not take another file of its base for its own, although the name, the size and the checksum are equal"
    )
    func equalChecksums() throws {
        let folder = try TemporaryFolder()
        let owner = Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)
        // The second contents differ from the first by the polynomial of CRC32C.
        let contents: [[UInt8]] = [[0, 0, 0, 0, 0], [0xF1, 0x76, 0xEC, 0x05, 0x01]]
        let stores = try contents.map { bytes in
            let store = try LogStore.open(LocalDisk("\(folder.path)/\(bytes[0])"), .create(owner))
            try store.apply([])
            try Data(bytes).write(to: URL(fileURLWithPath: "\(folder.path)/1.blob"), options: .atomic)
            let file = try DatabaseFile.Writer(linking: "1.blob", in: LocalDisk(folder.path), into: store)
            let layer = try store.makeSnapshot(at: LogPosition())
            try layer.finish()
            layer.attach([file.result], keeping: [file])
            try store.apply([("archive", { @Sendable in $0.add(layer.snapshot) })])
            return store
        }
        #expect(Set(try stores.map { try history(in: $0.disk.path).snapshots[0].databaseFiles[0].checksum }).count == 1)
        var base: LogStore?
        for (name, store) in zip(["base", "copy"], stores) {
            let disk = LocalDisk("\(folder.path)/\(name)")
            let writer = try BackupWriter(on: disk, as: owner, after: base, coding: .wire)
            let source = BackupWriter.Source(node: "a", directory: 1, histories: store.manifest.groups) {
                try store.disk.read($1, of: $0)
            }
            try writer.copy([source], until: 0, upTo: [:]) {}
            try writer.finish(nodes: ["a"], dormantGroups: []) { _ in }
            base = try LogStore.open(disk, .read)
        }
        #expect(try Array(Data(contentsOf: databaseFiles(named: ".blob", in: "\(folder.path)/copy")[0])) == contents[1])
    }

    @Test("A signed history covers the rows")
    func signed() async throws {
        let folder = try TemporaryFolder()
        let key = SignerKey(name: "test")
        _ = FileManager.default.createFile(
            atPath: "\(folder.path)/key", contents: Data(key.text.utf8), attributes: [.posixPermissions: 0o600])
        var options = GroupOptions(durability: .everyMember)
        options.signing = GroupOptions.HistorySigning(keyFile: "\(folder.path)/key")
        try await withTestCluster(of: 1, durable: true) { cluster in
            let archive = try await cluster.host("archive", options: options) { Archive(actorSystem: $0) }
            for start in [0, 300] {
                try await archive["a"].add(start..<start + 300)
                try await archive["a"].group.takeSnapshot()
            }
            try await cluster.restart()
            #expect(try await archive["a"].has(exactly: 0..<600))
            let directory = try cluster.directory(of: "a")
            try await cluster.crash(["a"])
            try flipBit(in: databaseFiles(named: ".sst", in: directory)[0])
            let reader = try LogStore.open(LocalDisk(directory), .read).reader(of: "archive")
            #expect(throws: LogError.self) {
                try reader.verifySignatures(of: "archive", with: [key.verifier], from: 0)
            }
        }
    }

    @Test("A node that has missed several snapshots gets only the log")
    func shortAbsence() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }
            try await archive["a"].add(0..<1000)
            let version = try await archive["c"].group.takeSnapshot()
            try await cluster.crash(["c"])
            for key in 1000..<1003 {
                try await archive["a"].add(key..<key + 1)
                for name in ["a", "b"] { try await archive[name].group.takeSnapshot() }
            }
            try await cluster.start(["c"])
            #expect(try await archive["c"].has(exactly: 0..<1003))
            #expect(try history(in: cluster.directory(of: "c")).snapshots.last?.position.version == version)
        }
    }

    @Test(
        "A node with a damaged file gives no answer, says why it stops, and is refilled",
        arguments: [".blob", ".sst", "MANIFEST"])
    func damage(of part: String) async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }
            for start in [0, 300] {
                try await archive["a"].add(start..<start + 300)
                try await archive["c"].group.takeSnapshot()
            }
            try databaseFiles(named: part, in: cluster.directory(of: "c")).forEach(flipBit)
            if part != "MANIFEST" {
                let node = try cluster["c"]
                await #expect(throws: LockstepError.self) { try await archive["c"].has(exactly: 0..<600) }
                let error = await #expect(throws: LockstepError.self) { try await node.run() }
                #expect(error?.code == .storageFailed && error?.message.contains("refill") == true)
            }
            try await cluster.crash(["c"])
            try await cluster.start(["c"])
            #expect(try await archive["c"].has(exactly: 0..<600))
        }
    }

    @Test("The audit notices a replica that has come to differ in its replay")
    func audit() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            var options = GroupOptions(durability: .everyMember)
            options.auditInterval = 1
            options.onDivergence = .report
            let stamps = try await cluster.host("stamps", options: options) { Stamps(actorSystem: $0) }
            try await stamps["c"].stamp()
            for name in cluster.names { try await stamps[name].pass() }
            #expect(try await stamps["a"].group.status().divergence == nil)
            try await cluster.crash(["c"])
            ink.store(1, ordering: .relaxed)
            try await cluster.start(["c"])
            while try await stamps["a"].group.status().divergence?.properties != ["stamps"] {
                try await stamps["a"].pass()
            }
        }
    }

    @Test("A start removes the scratch folders of a killed process, also if it hosts no stored map")
    func leftovers() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let folder = LocalDisk(try cluster.directory(of: "a") + "/scratch-1")
            _ = try folder.lock()
            _ = try folder.open("1.sst", forWriting: true, isDirect: false)
            try await cluster.restart()
            #expect(!FileManager.default.fileExists(atPath: folder.path))
        }
    }

    @Test("A query of the past sees the rows of that version")
    func past() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }["a"]
            try await archive.add(0..<300)
            let version = try await archive.group.takeSnapshot()
            try await archive.add(300..<600)
            try await archive.remove(0..<600)
            try await archive.group.takeSnapshot()
            #expect(try await archive.at(version: version + 1).has(exactly: 0..<600))
            #expect(try await archive.at(version: version).has(exactly: 0..<300))
        }
    }

    @Test("A backup has all rows, and a replay reads them without a change to the backup")
    func backup() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let archive = try await cluster.host("archive") { Archive(actorSystem: $0) }["a"]
            for start in [0, 300, 600] {
                try await archive.group.takeSnapshot()
                try await archive.add(start..<start + 300)
            }
            let folder = try TemporaryFolder()
            defer { withExtendedLifetime(folder) {} }
            let copy = LocalDisk(folder.path)
            let source = try LogStore.open(LocalDisk(cluster.directory(of: "a")), .read)
            try DirectoryCopy(on: copy).fill(
                from: source, as: Manifest(owner: source.manifest.owner, identity: 1), coding: .wire)
            let files = try copy.list()
            let report = try await LogReplay(of: "archive", in: [copy.path]).run { Archive(actorSystem: $0) }
            #expect(try await report.stateHashes == [archive.group.status(hashingState: true).stateHash])
            #expect(try copy.list() == files)
        }
    }
}
