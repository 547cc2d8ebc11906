import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// An actor that publishes changes of any size.
@Replicated
distributed actor Megaphone {
    enum Change: Codable, Sendable, Equatable {
        case said(String)
    }

    private var count = 0

    distributed func say(bytes: Int) {
        count += 1
        publish(.said(String(repeating: "x", count: bytes)))
    }
}

@Suite("Published changes", .timeLimit(.minutes(2)))
struct ChangesTests {
    private typealias News = Changes<Beacon.Change>.Element

    private func keeping(_ count: Int) -> GroupOptions {
        var options = GroupOptions()
        options.changesKept = count
        return options
    }

    @Test(
        "Every member receives the published changes with their versions",
        arguments: [GroupOptions(), onDedicatedThread()])
    func comeOnEveryMemberWithTheirVersions(options: GroupOptions) async throws {
        try await withCluster(of: 3) { nodes in
            let beacons = try await hostEverywhere("beacon", on: nodes, options: options) { Beacon(actorSystem: $0) }
            let changes = beacons.map(\.group.changes)
            for level in 1...3 { _ = try await beacons[level % 3].light(level) }
            for changes in changes {
                #expect(try await changes.first(3) == (1...3).map { .change(.lit($0), cursor: .first(of: UInt64($0))) })
            }
        }
    }

    @Test("A stream of changes starts when it is requested")
    func beginWhereTheyAreAskedFor() async throws {
        try await withCluster(of: 1) { nodes in
            let beacon = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
            _ = try await beacon.light(1)
            let changes = beacon.group.changes
            let version = try await beacon.light(2)
            #expect(try await changes.first(1) == [.change(.lit(2), cursor: .first(of: version))])
        }
    }

    @Test("A stream of changes resumes after a version on any member")
    func goOnBehindAVersionOnAnyMember() async throws {
        try await withCluster(of: 2) { nodes in
            let beacons = try await hostEverywhere("beacon", on: nodes) { Beacon(actorSystem: $0) }
            for level in 1...5 { _ = try await beacons[0].light(level) }
            _ = try await beacons[1].reached(5)
            let rest: [News] = [.change(.lit(4), cursor: .first(of: 4)), .change(.lit(5), cursor: .first(of: 5))]
            for beacon in beacons { #expect(try await beacon.group.changes(after: .end(of: 3)).first(2) == rest) }
        }
    }

    @Test("A slow reader is told up to which version it missed changes")
    func slowReaderIsToldOfMissedChanges() async throws {
        try await withCluster(of: 1) { nodes in
            let beacon = try await nodes[0].host("beacon", options: keeping(3)) { Beacon(actorSystem: $0) }
            let changes = beacon.group.changes
            for level in 1...5 { _ = try await beacon.light(level) }
            let expected: [News] =
                [.lagged(cursor: .end(of: 2))] + (3...5).map { .change(.lit($0), cursor: .first(of: UInt64($0))) }
            #expect(try await changes.first(4) == expected)
            #expect(try await beacon.group.changes(after: .end(of: 1)).first(4) == expected)
            #expect(try await beacon.group.changes(after: .end(of: 2)).first(3) == Array(expected.dropFirst()))
        }
    }

    @Test("Members and clients keep at most 16 MiB of changes for a slow reader", arguments: [false, true])
    func areBoundedInBytesForASlowReader(isClient: Bool) async throws {
        let cluster = ClusterFixture(size: 1)
        let nodes = try await cluster.found()
        var megaphone = try await nodes[0].host("megaphone") { Megaphone(actorSystem: $0) }
        let client = try await cluster.connect()
        if isClient { megaphone = try await client.group(Megaphone.self, "megaphone") }
        let changes = megaphone.group.changes
        var promptReader = changes.makeAsyncIterator()
        for _ in 0..<2 {
            try await megaphone.say(bytes: ChangeFeed.bytesMax / 2 + 1)
            _ = try await promptReader.next()
        }
        let first = try await changes.first(1).first
        if case .change? = first { Issue.record("the first change is still kept") }
        await client.close()
        await leave(nodes)
    }

    @Test("A reader that resumes after each change sees all changes of one update, on members and clients")
    func resumesWithinAnUpdate() async throws {
        let cluster = ClusterFixture(size: 2)
        let nodes = try await cluster.found()
        let beacons = try await hostEverywhere("beacon", on: nodes) { Beacon(actorSystem: $0) }
        let client = try await cluster.connect()
        var cursor = ChangeCursor.end(of: try await beacons[0].light(0))
        try await beacons[0].flash(Array(1...9))
        _ = try await beacons[0].light(10)
        for level in 1...10 {
            let beacon = level % 3 == 2 ? try await client.group(Beacon.self, "beacon") : beacons[level % 3]
            let news = try await beacon.group.changes(after: cursor).first(1)
            guard case .change(.lit(level), let next) = news[0] else {
                Issue.record("\(news) came in place of level \(level)")
                break
            }
            cursor = next
        }
        await client.close()
        await leave(nodes)
    }

    @Test("A cursor beyond the group's version gives `lagged`, and silences no reader", arguments: [false, true])
    func cursorOfTheFuture(isClient: Bool) async throws {
        let cluster = ClusterFixture(size: 1)
        let nodes = try await cluster.found()
        let hosted = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
        let client = try await cluster.connect()
        let beacon = isClient ? try await client.group(Beacon.self, "beacon") : hosted
        let before = try await beacon.light(1)
        var stale = beacon.group.changes(after: .first(of: 1_000_000)).makeAsyncIterator()
        let others = beacon.group.changes
        let first = try await stale.next()
        let version = try await beacon.light(2)
        #expect((before..<version).contains { first == .lagged(cursor: .end(of: $0)) })
        let expected = News.change(.lit(2), cursor: .first(of: version))
        let second = try await stale.next()
        #expect(second == expected)
        #expect(try await others.first(1) == [expected])
        await client.close()
        await leave(nodes)
    }

    @Test(
        "A cursor of another history gives `lagged`, although the group has passed its version",
        arguments: [false, true])
    func cursorOfAnotherHistory(isClient: Bool) async throws {
        var stored = ChangeCursor.end(of: 0).description
        for isFirstHistory in [true, false] {
            let cluster = ClusterFixture(size: 1)
            let nodes = try await cluster.found()
            let hosted = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
            let client = try await cluster.connect()
            let beacon = isClient ? try await client.group(Beacon.self, "beacon") : hosted
            for level in 1...5 { _ = try await beacon.light(level) }
            let cursor = try #require(ChangeCursor(stored))
            switch try await beacon.group.changes(after: cursor).first(1)[0] {
            case .change(_, let next):
                #expect(isFirstHistory)
                stored = next.description
            case .lagged(let next):
                #expect(!isFirstHistory)
                let version = try await beacon.light(6)
                #expect(
                    try await beacon.group.changes(after: next).first(1) == [
                        .change(.lit(6), cursor: .first(of: version))
                    ])
            }
            await client.close()
            await leave(nodes)
        }
    }

    @Test("A client's changes go on after its handle is released")
    func outliveTheHandle() async throws {
        let cluster = ClusterFixture(size: 1)
        let nodes = try await cluster.found()
        let hosted = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
        let client = try await cluster.connect()
        var changes = try await client.group(Beacon.self, "beacon").group.changes.makeAsyncIterator()
        for level in 1...20 {
            let version = try await hosted.light(level)
            #expect(try await changes.next() == .change(.lit(level), cursor: .first(of: version)))
        }
        await client.close()
        await leave(nodes)
    }

    /// Of a version that is not whole any more, nothing is given.
    @Test("A slow reader skips the rest of a version whose changes were partly dropped")
    func leaveOutTheRestOfAVersion() async throws {
        try await withCluster(of: 1) { nodes in
            let beacon = try await nodes[0].host("beacon", options: keeping(3)) { Beacon(actorSystem: $0) }
            let changes = beacon.group.changes
            try await beacon.flash([1, 2, 3])
            _ = try await beacon.light(4)
            #expect(
                try await changes.first(2) == [.lagged(cursor: .end(of: 1)), .change(.lit(4), cursor: .first(of: 2))])
        }
    }

    @Test("A view change handler can publish changes")
    func ofAViewAreAmongThem() async throws {
        let nodes = try await ClusterFixture(size: 2).found()
        let beacons = try await hostEverywhere("beacon", on: nodes) { Beacon(actorSystem: $0) }
        let changes = beacons[0].group.changes
        await nodes[1].leave()
        #expect(try await changes.first(1) == [.change(.seen(members: 1), cursor: .first(of: 1))])
        await leave(nodes)
    }

    @Test("A new member reports changes from before its join as missed")
    func beforeANewcomerAreMissedThere() async throws {
        let cluster = ClusterFixture(size: 1)
        var nodes = try await cluster.found()
        let first = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
        for level in 1...3 { _ = try await first.light(level) }
        nodes.append(try await cluster.join("late"))
        let late = try await nodes[1].host("beacon") { Beacon(actorSystem: $0) }
        try await first.group.wait(forMembers: 2)
        let version = try await first.light(4)
        guard case .lagged(let missed)? = try await late.group.changes(after: .end(of: 1)).first(1).first else {
            Issue.record("the newcomer cannot have what came before it")
            return
        }
        #expect((3..<version).contains(missed.version))
        let next = try await late.group.changes(after: missed).first(1)
        #expect(next == [.change(.lit(4), cursor: .first(of: version))])
        await leave(nodes)
    }

    @Test("A stream of changes throws `notMember` after its node has left")
    func endWithTheNode() async throws {
        let nodes = try await ClusterFixture(size: 1).found()
        let beacon = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
        let changes = beacon.group.changes
        _ = try await beacon.light(1)
        await nodes[0].leave()
        var reader = changes.makeAsyncIterator()
        #expect(try await reader.next() == .change(.lit(1), cursor: .first(of: 1)))
        #expect(await code { _ = try await reader.next() } == .notMember)
    }

    @Test("A wait for changes can be cancelled")
    func canBeCancelled() async throws {
        try await withCluster(of: 1) { nodes in
            let beacon = try await nodes[0].host("beacon") { Beacon(actorSystem: $0) }
            let changes = beacon.group.changes
            let task = Task { try await changes.first(1) }
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
    }

    @Test("A group must keep at least one change")
    func mustBeKept() async throws {
        try await withCluster(of: 1) { nodes in
            let failure = await code {
                _ = try await nodes[0].host("beacon", options: keeping(0)) { Beacon(actorSystem: $0) }
            }
            #expect(failure == .invalidConfiguration)
        }
    }
}
