import Lockstep
import LockstepTesting
import Testing

@testable import LockstepFiles

/// Hosts files on all nodes. Each replica is often rebuilt from its own snapshot, and compared with the others.
func hostFiles(on cluster: TestCluster, durability: GroupOptions.Durability = .inMemory) async throws -> [Files] {
    var options = GroupOptions(durability: durability)
    options.restoresOneIn = 50
    options.auditInterval = 10
    var all: [Files] = []
    for task in try cluster.names.map({ try cluster[$0] }).map({ node in
        Task { [options] in try await node.files(options: options) }
    }) {
        all.append(try await task.value)
    }
    return all
}

func withFiles(_ body: (Files) async throws -> Void) async throws {
    try await withTestCluster(of: 2) { cluster in
        let files = try await hostFiles(on: cluster)[0]
        try await body(files)
        #expect(try await files.tree.checkInvariants() == [])
    }
}

/// Returns the code of the error that a call throws; nil if it throws none.
func failure<Value>(of call: () async throws -> Value) async throws -> FileError.Code? {
    do {
        _ = try await call()
        return nil
    } catch let error as FileError {
        return error.code
    }
}

@Suite("Files", .timeLimit(.minutes(2)))
struct FilesTests {
    @Test("Under a read lease every change is refused, and a typed change waits and ends the epoch")
    func readLeases() async throws {
        try await withFiles { files in
            let tree = files.tree
            let file = Location(Location.root, [97])
            let other = Location(Location.root, [98])
            let new = NewFile(mode: 0o100644, user: 0, group: 0)
            #expect(try await [tree.grantLease(1), tree.grantLease(2)] == [1, 1])
            #expect(try await tree.renewLease(at: .present) == .renewed(epoch: 1))
            let changes: [() async throws -> Any] = [
                { try await tree.create(file, new, content: Blob()) },
                { try await tree.replace(file, new, content: Blob()) },
                { try await tree.replaceByEmptyFile(named: file) },
                { try await tree.link(file, as: other) }, { try await tree.remove(file, isDirectory: nil) },
                { try await tree.move(file, to: other, .replace) },
                { try await tree.write(Blob(), to: file, at: 0, handle: nil) },
                { try await tree.setAttributes(AttributeChange(), at: file, follows: true, handle: nil) },
                { try await tree.open(file, as: 1, for: 0, truncates: true) },
                { try await tree.createAndOpen(file, new, as: 1, isExclusive: true, truncates: false) },
            ]
            for change in changes { await #expect(throws: LeaseConflict.self) { _ = try await change() } }
            #expect(try await tree.renewLease(at: Timestamp(nanoseconds: 0)) == .refused)
            try await files.create("a")
            #expect(try await tree.grantLease(3) != 1)
        }
    }

    @Test("A removed file keeps its space until each mount has released it, and a pinned file stays")
    func orphansWaitForMounts() async throws {
        try await withCluster(of: 1) { nodes in
            let files = try await nodes[0].files(options: GroupOptions())
            var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
            configuration.key = nodes[0].configuration.key
            let client = try await Client.connect(configuration)
            let mount = try await client.files().tree
            try await mount.releaseOrphans(through: 0)
            let pinned = try await files.write([1], to: "pinned").id
            let other = try await files.write([2], to: "other").id
            for name in ["pinned", "other"] { try await files.remove(name) }
            // A mount that has not looked at the files holds them beyond their least time.
            try await Task.sleep(for: .nanoseconds(TreeLimits.orphanNanoseconds))
            try await files.tree.sweep()
            #expect(try await mount.orphans(among: [Location.root, pinned, other]) == [pinned, other])
            try await mount.pin(pinned, as: 7)
            try await mount.releaseOrphans(through: mount.lastOrphan())
            try await files.tree.sweep()
            #expect(try await mount.read(Location(pinned), from: 0, count: 9, handle: nil) == [1])
            #expect(try await failure { try await mount.attributes(at: Location(other), follows: false) } == .stale)
            #expect(try await files.tree.checkInvariants() == [])
            await client.close()
        }
    }

    @Test("Random writes, appends and truncations leave the bytes that they leave in an array")
    func contents() async throws {
        try await withFiles { files in
            var model = [UInt8]()
            var seed = UInt64(1)
            func pick(below bound: Int) -> Int {
                seed = seed &* 6_364_136_223_846_793_005 &+ 1
                return Int(seed >> 33) % bound
            }
            func pickOffset() -> Int {
                max(0, pick(below: 5) * Blocks.blockBytes + [-1, 0, 1, pick(below: 30_000)][pick(below: 4)])
            }
            try await files.create("a")
            for step in 1...150 {
                let offset = pickOffset()
                let bytes = [UInt8](repeating: UInt8(step), count: 1 + pickOffset() / 2)
                switch pick(below: 4) {
                case 0:
                    try await files.truncate("a", to: offset)
                    model = Array(model.prefix(offset)) + repeatElement(0, count: max(0, offset - model.count))
                case 1:
                    #expect(try await files.append(bytes, to: "a") == model.count)
                    model += bytes
                default:
                    try await files.write(bytes, to: "a", at: offset)
                    model += repeatElement(0, count: max(0, offset + bytes.count - model.count))
                    model.replaceSubrange(offset..<offset + bytes.count, with: bytes)
                }
                let start = pickOffset()
                let isSame = try await files.read("a", from: start) == Array(model.dropFirst(start))
                try #require(isSame, "step \(step)")
                #expect(try await files.tree.checkInvariants() == [], "step \(step)")
            }
            try await files.remove("a")
            #expect(try await files.usage().usedBytes == FileUsage.bytesPerName)
        }
    }

    @Test("Names, links and moves follow POSIX, and a refused call changes nothing")
    func names() async throws {
        try await withFiles { files in
            for path in ["a", "a/b", "empty"] { try await files.createDirectory(path) }
            try await files.write([1], to: "a/b/file")
            try await files.createSymbolicLink("a/link", to: "../a/b")
            try await files.createSymbolicLink("loop", to: "loop")
            try await files.createSymbolicLink("outside", to: "/etc")
            #expect(try await files.link("a/link/file", as: "second").linkCount == 2)
            let before = try await (files.list(), files.usage())
            #expect(try await failure { try await files.create("second") } == .exists)
            #expect(try await failure { try await files.read("a/none") } == .notFound)
            #expect(try await failure { try await files.read("a") } == .isDirectory)
            #expect(try await failure { try await files.read("second/x") } == .notDirectory)
            #expect(try await failure { try await files.read("loop") } == .tooManyLinks)
            #expect(try await failure { try await files.read("outside/passwd") } == .leavesTree)
            #expect(try await failure { try await files.remove("a") } == .notEmpty)
            #expect(try await failure { try await files.remove("/") } == .invalid)
            #expect(try await failure { try await files.move("a", to: "a/b/c") } == .invalid)
            #expect(try await failure { try await files.exchange("a/b", with: "a") } == .invalid)
            #expect(try await failure { try await files.move("empty", to: "a") } == .notEmpty)
            #expect(try await failure { try await files.move("second", to: "empty") } == .isDirectory)
            #expect(try await failure { try await files.move("a", to: "empty", replacing: false) } == .exists)
            #expect(try await failure { try await files.create(String(repeating: "x", count: 256)) } == .nameTooLong)
            #expect(try await failure { try await files.write([1], to: "second", at: .max) } == .tooLarge)
            #expect(try await failure { try await files.truncate("second", to: -1) } == .invalid)
            #expect(try await (files.list(), files.usage()) == before)

            try await files.move("a/b", to: "empty")
            try await files.exchange("a", with: "second")
            #expect(try await files.list().map(\.name) == ["a", "empty", "loop", "outside", "second"])
            #expect(try await files.read("empty/../a") == [1])
            #expect(try await files.attributes(of: "/")?.linkCount == 4)
            #expect(try await files.attributes(of: "second/b") == nil)
            #expect(try await files.target(ofLink: "second/link") == "../a/b")
        }
    }

    @Test("Full files refuse growth, and take it again after a removal. A hole takes no space")
    func capacity() async throws {
        try await withFiles { files in
            let bytes = [UInt8](repeating: 1, count: 600_000)
            try await files.setCapacity(1 << 20)
            try await files.write(bytes, to: "a")
            #expect(try await failure { try await files.write(bytes, to: "b") } == .full)
            #expect(try await failure { try await files.append(bytes, to: "a") } == .full)
            try await files.write(bytes, to: "a")
            try await files.write([7], to: "a", at: 1 << 50)
            #expect(try await files.read("a", from: 1 << 50 - 1) == [0, 7])
            #expect(try await failure { try await files.read("a") } == .tooLarge)
            try await files.remove("a")
            try await files.write(bytes, to: "b")
        }
    }

    @Test("Of the members that create one name, exactly one succeeds")
    func exclusive() async throws {
        try await withTestCluster(of: 3) { cluster in
            let all = try await hostFiles(on: cluster)
            var codes: [FileError.Code?] = []
            for task in all.map({ files in Task { try await failure { try await files.create("lock") } } }) {
                codes.append(try await task.value)
            }
            #expect(codes.count { $0 == nil } == 1 && codes.count { $0 == .exists } == 2)
        }
    }

    @Test("Files and their past survive a restart of all members")
    func past() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            var files = try await hostFiles(on: cluster, durability: .everyMember)[0]
            let time = try await files.write([1], to: "a").modified
            try await files.move("a", to: "b")
            try await files.append([2], to: "b")
            try await cluster.restart()
            files = try await hostFiles(on: cluster, durability: .everyMember)[1]
            #expect(try await files.read("b") == [1, 2])
            #expect(try await files.at(time: time).list().map(\.name) == ["a"])
            #expect(try await files.at(time: time).read("a") == [1])
        }
    }

    @Test("An open file outlives its name, and the end of its session frees its locks and its space")
    func sessions() async throws {
        try await withCluster(of: 1) { nodes in
            let files = try await nodes[0].files(options: GroupOptions())
            let node = nodes[0].configuration
            var configuration = ClientConfiguration(cluster: node.cluster)
            configuration.key = node.key
            let clients = [try await Client.connect(configuration), try await Client.connect(configuration)]
            let first = try await clients[0].files().tree
            let second = try await clients[1].files().tree
            let file = Location(try await files.write([1], to: "a").id)
            _ = try await (
                first.open(file, as: 1, for: 0, truncates: false), second.open(file, as: 2, for: 0, truncates: false)
            )
            try await files.remove("a")
            #expect(try await first.lock(FileLock(handle: 1, owner: 1, .exclusive)))
            #expect(try await !second.lock(FileLock(handle: 2, owner: 2, .shared)))
            await clients[0].close()
            #expect(try await files.tree.checkInvariants() == [])
            #expect(try await second.lock(FileLock(handle: 2, owner: 2, .shared)))
            #expect(try await second.read(file, from: 0, count: 9, handle: 2) == [1])
            #expect(try await failure { try await second.read(file, from: 0, count: 9, handle: 1) } == .stale)
            await clients[1].close()
            #expect(try await files.usage().usedBytes == FileUsage.bytesPerName)
        }
    }

    @Test("Record locks are split and joined so that each byte has the mode of its last request")
    func recordLocks() {
        let requests = (Int64(0)..<4).flatMap { first in
            (first..<4).flatMap { last in
                [.shared, .exclusive, .unlocked].map {
                    FileLock(handle: 1, owner: 1, $0, first: first, last: last == 3 ? .max : last)
                }
            }
        }
        for series in requests.flatMap({ one in requests.flatMap { two in requests.map { [one, two, $0] } } }) {
            let held = series.reduce([FileLock]()) { $0.granting($1) }
            for byte in [0, 1, 2, Int64.max] {
                let expected = series.last { ($0.first...$0.last).contains(byte) }?.mode ?? .unlocked
                let modes = held.filter { ($0.first...$0.last).contains(byte) }.map(\.mode)
                if modes != (expected == .unlocked ? [] : [expected]) { Issue.record("\(series) leave \(held)") }
            }
        }
    }
}
