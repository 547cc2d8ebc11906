import Foundation
import Lockstep
import LockstepLog
import LockstepTestSupport
import Testing

@Suite("Signed history")
struct SignedHistoryTests {
    private let logs = LogFixture()

    private func makeKey(_ name: String = "k") async throws -> GroupOptions.HistorySigning {
        try await logs.expect("keygen --name \(name) --out @")
        return GroupOptions.HistorySigning(keyFile: logs["\(name).key"])
    }

    private func expectRefusal(_ signing: GroupOptions.HistorySigning, says text: String) async throws {
        let before = try logs.files(in: "a")
        let error = await #expect(throws: LockstepError.self) { try await logs.run("a", signing: signing) }
        #expect(error?.message.contains(text) == true)
        #expect(try logs.files(in: "a") == before)
    }

    private func waitForSignature(ofVersion version: Int, in directory: String) async throws {
        let deadline = ContinuousClock.now + processTimeout
        while try await !logs.expect("verify @\(directory) --keys @k.pub").joined().contains(
            "signed up to version \(version)")
        {
            try #require(ContinuousClock.now < deadline)
            try await Task.sleep(for: .milliseconds(200))
        }
    }

    @Test("A signed note matches the example of golang.org/x/mod/sumdb/note byte for byte")
    func matchesTheExample() throws {
        let key = try SignerKey(
            "PRIVATE+KEY+PeterNeumann+c74f20a3+AYEKFALVFGyNhPJEMzD1QIDr+Y7hfZx09iUvxdXHKDFz")
        let verifier = try VerifierKey(
            "PeterNeumann+c74f20a3+ARpc2QcUPDhMQegwxbzhKqiBfsVkmqq/LDE4izWy10TW")
        let text =
            "If you think cryptography is the answer to your problem,\nthen you don't know what your problem is.\n"
        let note =
            "\(text)\n— PeterNeumann x08go/ZJkuBS9UG/SffcvIAQxVBtiFupLLr8pAcElZInNIuGUgYN1FFYC2pZSNXgKvqfqdngotpRZb6KE6RyyBwJnAM=\n"
        #expect(key.sign(text) == note)
        #expect(verifier.open(note) == text)
        #expect(verifier.open("i" + note.dropFirst()) == nil)
        #expect(throws: SignatureError.self) { try VerifierKey(key.text) }
    }

    @Test("A history stays signed through retention, a restart, catching up by a snapshot, and a backup")
    func staysSigned() async throws {
        let signing = try await makeKey()
        try await logs.run("a", signing: signing, crashes: true) { notes in
            for text in ["one", "two", "three"] {
                try await notes[0].add(text)
                try await notes[0].group.takeSnapshot()
            }
            try await notes[0].add("four")
            try await waitForSignature(ofVersion: 4, in: "a")
        }
        try await logs.expect("verify @a --keys @k.pub", says: "2 to 4 are intact, and signed up to version 4")
        try await logs.run("a", "b", signing: signing, crashes: true) { notes in
            try await notes[1].add("five")
            for directory in ["a", "b"] { try await waitForSignature(ofVersion: 5, in: directory) }
        }
        try await logs.expect("backup @b --to @backup")
        // The new member has received both snapshots, as its retention asks.
        try await logs.expect(
            "verify @backup @a --keys @k.pub",
            says: "backup, \"notes\": versions 2 to 5 are intact, and signed up to version 5")
    }

    @Test(
        "Tampering that keeps the checksums valid is detected, and the node refuses the history",
        arguments: ["segment", "snapshot"])
    func findsTampering(file: String) async throws {
        let signing = try await makeKey()
        try await logs.run("a", signing: signing, crashes: true) { notes in
            try await notes[0].add("in a snapshot")
            try await notes[0].group.takeSnapshot()
            try await notes[0].add("in a segment")
            try await waitForSignature(ofVersion: 2, in: "a")
        }
        try logs.alter("in a \(file)", in: "a", files: file, keepingChecksums: true)
        try await logs.expect("verify @a")
        try await logs.expect("verify @a --keys @k.pub", code: 4)
        try await expectRefusal(signing, says: "cannot be trusted")
    }

    @Test("Entries that a node finds after its last signature stay marked as unsigned")
    func marksUnsignedEntries() async throws {
        let signing = try await makeKey()
        try await logs.run("a", signing: signing) { try await $0[0].add("first") }
        try logs.forgeEntry(in: "a", at: 1)
        try await logs.expect("verify @a --keys @k.pub", says: "0 to 2 are intact, and signed up to version 1")
        for _ in 0..<2 { try await logs.run("a", signing: signing) }
        try await logs.expect("verify @a --keys @k.pub", says: "found versions 2 to 2 unsigned")
    }

    @Test("An unsigned history, or one of another key, is continued only on request")
    func adoptsAndChangesKeys() async throws {
        var first = try await makeKey()
        var second = try await makeKey("new")
        try await logs.expect("keygen --name k --out @", code: 1, says: "is there already")
        try await logs.run("a") { try await $0[0].add("first") }
        try await logs.expect("verify @a --keys @k.pub", code: 4, says: "not signed")
        try await expectRefusal(first, says: "not signed")
        first.adoptsUnsignedHistory = true
        try await logs.run("a", signing: first)
        try await expectRefusal(second, says: "None of the keys")
        second.formerKeys = [try String(contentsOfFile: logs["k.pub"], encoding: .utf8)]
        try await logs.run("a", signing: second) { try await $0[0].add("second") }
        try await logs.expect("verify @a --keys @k.pub", code: 4)
        try await logs.expect("verify @a --keys @k.pub --keys @new.pub", says: "found versions 0 to 1 unsigned")
    }
}
