import Foundation
import Lockstep
import LockstepLog
import Testing

@Suite("The log command")
struct LogCommandTests {
    private let logs = LogFixture()

    @Test("A directory is described and verified without a change, and its updates are exported as JSON")
    func describesAndExports() async throws {
        try await logs.run("a", crashes: true) { notes in
            try await notes[0].add("one\t\"two\"")
            try await notes[0].group.takeSnapshot()
            try await notes[0].mix(["x": 1.5], [-3: true], [1, 255], nil)
        }
        let before = try logs.files(in: "a")
        try await logs.expect("describe @a", says: "snapshot  version 1,")
        try await logs.expect("verify @a", says: "versions 0 to 2 are intact")
        let first = try await logs.expect(
            "export @a --until 1", says: #"{"arguments":["one\t\"two\""],"kind":"call","method":"add(_:)","#)
        let second = try await logs.expect(
            "export @a --from 2",
            says:
                #"{"arguments":[{"x":1.5},[[-3,true]],"01ff",null],"kind":"call","method":"mix(_:_:_:_:)","sender":"a","#
        )
        #expect(try await logs.expect("export @a") == first + second)
        for line in first + second { _ = try JSONSerialization.jsonObject(with: Data(line.utf8)) }
        try await logs.expect("find @a TWO one", says: "notes version 1: add(_:)")
        try await logs.expect("find @a one three", code: 1, says: "No update")
        try await logs.expect("export @a --group other", code: 1, says: "notes")
        try await logs.expect("verify @missing", code: 1)
        #expect(try logs.files(in: "a") == before)
    }

    @Test(
        "`log verify` finds damage in old entries, in a snapshot and in one manifest",
        arguments: ["segment", "snapshot", "manifest-b"])
    func findsDamage(file: String) async throws {
        try await logs.run("a") { notes in
            try await notes[0].add("first")
            try await notes[0].group.takeSnapshot()
            try await notes[0].add("Notebook")
            try await notes[0].group.takeSnapshot()
        }
        try logs.alter("Notebook", in: "a", files: file)
        try await logs.expect("verify @a", code: 2, says: "/a/\(file)")
    }

    @Test("A missing segment with the entries of several snapshots is reported once")
    func reportsDamageOnce() async throws {
        try await logs.run("a") { notes in
            for note in ["first", "second"] {
                try await notes[0].add(note)
                try await notes[0].group.takeSnapshot()
            }
            try await notes[0].add("third")
        }
        let disk = LocalDisk(logs["a"])
        for name in try disk.list() where name.hasPrefix("segment") { try disk.remove(name) }
        let lines = try await logs.expect("verify @a", code: 2, says: "/a/segment")
        #expect(Set(lines).count == lines.count)
    }

    @Test("`log verify` reports directories whose histories differ")
    func comparesChains() async throws {
        try await logs.run("a") { try await $0[0].add("first") }
        try FileManager.default.copyItem(atPath: logs["a"], toPath: logs["a2"])
        try logs.forgeEntry(in: "a", at: 1)
        try await logs.expect("verify @a @a2", says: "agree up to version 1")
        try logs.forgeEntry(in: "a2", at: 2)
        try await logs.expect("verify @a @a2", code: 3, says: "differ at or before version 2")
    }

    @Test(
        "A backup of a busy node is restored on one node or on all, and former directories are refused",
        arguments: [["b"], ["a", "b"]])
    func backsUpAndRestores(names: [String]) async throws {
        try await logs.run("a", "b") { notes in
            try await notes[0].add("before")
            let load = Task { while !Task.isCancelled { try await notes[0].mix([:], [:], [], 1) } }
            defer { load.cancel() }
            try await logs.expect("backup @a --to @backup")
            try await logs.expect("verify @a @b @backup", says: "agree")
            try await notes[0].add("after")
        }
        try await logs.expect("restore @backup --to @new --nodes \(names.joined(separator: " "))")
        try await logs.run("new/a", "new/b") { notes in
            try await notes[0].add("anew")
            for handle in notes { #expect(try await handle.all() == ["before", "anew"]) }
        }
        try await logs.expect("verify @new/a @new/b", says: "agree")
        try await logs.expect("verify @new/a @b", code: 3, says: "different origins")
        let error = await #expect(throws: LockstepError.self) { try await logs.run("new/a", "b") }
        #expect(error?.message.contains("another history") == true)
    }

    @Test("The backup of a directory that lacks a group's state is not called complete, and its restore says so")
    func backupOfASpare() async throws {
        try await logs.run("a") { try await $0[0].add("first") }
        let store = try LogStore.open(LocalDisk(logs["a"]), .write)
        // A spare records the votes of the holders, and has no entries.
        let stored = store.reader(of: "notes").history.stored
        store.close()
        let empty = Manifest(owner: LogOwner(cluster: logs.cluster, node: "b"), identity: 7)
        let spare = try LogStore.open(LocalDisk(logs["b"]), .create(empty))
        try spare.apply([("notes", { @Sendable in $0.stored = stored })])
        spare.close()
        let lines = try await logs.expect("backup @b --to @backup", code: 2, says: "Use a backup of a for it.")
        #expect(!lines.joined().contains("is verified"))
        try await logs.expect("restore @backup --to @new", says: "has no state of \"notes\"")
    }

    @Test("A backup overwrites nothing, cannot start a node, and cannot be restored if unfinished")
    func refusesWrongDirectories() async throws {
        try await logs.run("a") { notes in
            try await notes[0].add("first")
            try await notes[0].group.takeSnapshot()
        }
        try await logs.expect("backup @a --to @archive")
        try await logs.expect("backup @a --to @archive", code: 1, says: "not empty")
        try await logs.expect("restore @archive --to @a", code: 1, says: "not empty")
        let error = await #expect(throws: LockstepError.self) { try await logs.run("archive") }
        #expect(error?.message.contains("is a backup") == true)
        try logs.alter("first", in: "a", files: "segment")
        let lines = try await logs.expect("backup @a --to @broken", code: 1, says: "/a/segment")
        #expect(lines.last?.hasSuffix("/broken\" is unfinished: remove it before you try again.") == true)
        try await logs.expect("restore @broken --to @new", code: 1, says: "unfinished")
    }
}
