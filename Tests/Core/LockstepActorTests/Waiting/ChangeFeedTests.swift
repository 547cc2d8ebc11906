import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("The change feed")
struct ChangeFeedTests {
    private let one = SessionKey(opened: 1, nonce: 1)
    private let other = SessionKey(opened: 2, nonce: 2)

    /// Returns the feed's next item as text.
    private func read(
        _ feed: ChangeFeed, _ position: inout ChangeFeed.Position, for client: SessionKey?
    ) throws -> String {
        switch try feed.next(&position, for: client) {
        case .change(let change, let cursor): "\(cursor.version): \(change)"
        case .lagged(let cursor): "lagged \(cursor.version)"
        case .wait: "nothing"
        }
    }

    private func wait(
        _ feed: ChangeFeed, _ position: inout ChangeFeed.Position, for client: SessionKey
    ) throws -> PendingReply {
        guard case .wait(let reply) = try feed.next(&position, for: client) else { throw Unexpected() }
        return reply
    }

    private struct Unexpected: Error {}

    @Test("Watches that end before the first change leave no readers behind")
    func endedWatchesLeaveNothing() throws {
        let feed = ChangeFeed(kept: 10)
        for _ in 0..<100 {
            var position = ChangeFeed.Position.after(.end(of: 1))
            feed.endWait(try wait(feed, &position, for: one), of: one)
        }
        #expect(feed.waitingCount <= 1)
    }

    @Test("A session reads only the changes addressed to it or to all")
    func sessionReadsOnlyItsOwnChanges() throws {
        let feed = ChangeFeed(kept: 10)
        var mine = feed.end
        var all = feed.end
        feed.append("a", size: 1, at: .first(of: 1), for: [other])
        feed.append("b", size: 1, at: .first(of: 2), for: [one, other])
        feed.append("c", size: 1, at: .first(of: 3))
        feed.append("d", size: 1, at: .first(of: 4), for: [])
        let own = try (0..<3).map { _ in try read(feed, &mine, for: one) }
        let every = try (0..<5).map { _ in try read(feed, &all, for: nil) }
        #expect(own == ["2: b", "3: c", "nothing"])
        #expect(every == ["1: a", "2: b", "3: c", "4: d", "nothing"])
    }

    @Test("A waiting reader does not lag because of changes for other sessions")
    func otherSessionsChangesCauseNoLag() throws {
        let feed = ChangeFeed(kept: 2)
        var position = feed.end
        var late = feed.end
        let reply = try wait(feed, &position, for: one)
        for version in 1...5 { feed.append("x", size: 1, at: .first(of: UInt64(version)), for: [other]) }
        #expect(!reply.isAnswered)
        feed.append("mine", size: 1, at: .first(of: 6), for: [one])
        position = try reply.outcome()
        #expect(try read(feed, &position, for: one) == "6: mine")
        // A reader that was not waiting cannot know whether it missed a change.
        #expect(try read(feed, &late, for: one) == "lagged 4")
    }

    /// A client fails over to a member that has not yet run the updates that the client has seen.
    @Test("A reader that is ahead of the replica reads no change twice")
    func readerAheadReadsNoChangeTwice() throws {
        let feed = ChangeFeed(kept: 10)
        var position = ChangeFeed.Position.after(.end(of: 5))
        func find() throws -> String {
            switch try feed.next(&position, after: .end(of: 5), for: one) {
            case .change(let change, let cursor): "\(cursor.version): \(change)"
            case .lagged(let cursor): "lagged \(cursor.version)"
            case .wait: "nothing"
            }
        }
        for version in 3...4 as ClosedRange<UInt64> { feed.append("x", size: 1, at: .first(of: version), for: [one]) }
        #expect(try find() == "nothing")
        for version in 5...6 as ClosedRange<UInt64> { feed.append("x", size: 1, at: .first(of: version), for: [one]) }
        #expect(try find() == "6: x")
    }

    @Test("A waiting reader learns of a gap and of the feed's end")
    func waitingReaderLearnsOfGapAndEnd() throws {
        let feed = ChangeFeed(kept: 2)
        var position = feed.end
        var reply = try wait(feed, &position, for: one)
        feed.skip(to: .end(of: 7))
        position = try reply.outcome()
        #expect(try read(feed, &position, for: one) == "lagged 7")
        reply = try wait(feed, &position, for: one)
        feed.end(because: LockstepError(.notMember, "It is over."))
        position = try reply.outcome()
        #expect(throws: LockstepError.self) { try read(feed, &position, for: one) }
    }

    @Test("A reader that starts before the replica has its state continues from that state")
    func earlyReaderContinuesFromTheState() throws {
        let feed = ChangeFeed(kept: 2)
        var position = feed.end
        var behind = ChangeFeed.Position.after(.end(of: 3))
        let reply = try wait(feed, &position, for: one)
        let early = try wait(feed, &behind, for: other)
        feed.begin(after: .end(of: 7))
        #expect(!reply.isAnswered)
        behind = try early.outcome()
        #expect(try read(feed, &behind, for: other) == "lagged 7")
        feed.append("a", size: 1, at: .first(of: 8))
        position = try reply.outcome()
        #expect(try read(feed, &position, for: one) == "8: a")
        feed.begin(after: .end(of: 9))
        #expect(try read(feed, &position, for: one) == "lagged 9")
    }

    @Test("A reader lags only if a change after its cursor is gone")
    func lagsOnlyAfterTheCursor() throws {
        let feed = ChangeFeed(kept: 2)
        func find(after version: UInt64, _ index: Int) throws -> String {
            var position = ChangeFeed.Position.after(ChangeCursor(version: version, index: index))
            return try read(feed, &position, for: nil)
        }
        feed.begin(after: ChangeFeed.LastChanges(version: 7, count: 2).cursor(in: nil))
        #expect(try [find(after: 7, 0), find(after: 7, 1)] == ["lagged 7", "nothing"])
        for index in 0..<4 { feed.append(index, size: 1, at: ChangeCursor(version: 8, index: index)) }
        #expect(try (0..<4).map { try find(after: 8, $0) } == ["lagged 8", "8: 2", "8: 3", "nothing"])
    }

    @Test("A cursor survives its text form, and other text is refused")
    func cursorAsText() {
        for cursor in [ChangeCursor(version: 8, index: 3), .end(of: .max)] {
            #expect(ChangeCursor("\(cursor)") == cursor)
        }
        for text in ["", "8", "8/", "/3", "8/-1", "8/3/x", "8/3/1/1", "x/end"] { #expect(ChangeCursor(text) == nil) }
    }

    @Test("A change feed drops old changes beyond its byte limit")
    func areBoundedInBytes() throws {
        let feed = ChangeFeed(kept: 10)
        var position = feed.end
        for version in 1...3 as ClosedRange<UInt64> {
            feed.append("x", size: ChangeFeed.bytesMax / 2, at: .first(of: version))
        }
        #expect(try read(feed, &position, for: nil) == "lagged 1")
        #expect(try read(feed, &position, for: nil) == "2: x")
        feed.append("large", size: 2 * ChangeFeed.bytesMax, at: .first(of: 4))
        #expect(try read(feed, &position, for: nil) == "lagged 3")
        #expect(try read(feed, &position, for: nil) == "4: large")
    }

    @Test("A replaced or ended wait is cancelled without affecting the next one")
    func replacedOrEndedWaitIsCancelled() throws {
        let feed = ChangeFeed(kept: 2)
        var position = feed.end
        let first = try wait(feed, &position, for: one)
        let second = try wait(feed, &position, for: one)
        #expect(first.failure is CancellationError)
        feed.endWait(first, of: one)
        feed.append("a", size: 1, at: .first(of: 1), for: [one])
        #expect(second.failure == nil && second.isAnswered)
        let third = try wait(feed, &position, for: other)
        feed.endWait(third, of: other)
        #expect(third.failure is CancellationError)
    }
}
