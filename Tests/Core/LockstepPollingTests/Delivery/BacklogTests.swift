import Testing

@testable import LockstepEngine

@Suite("The messages of a newcomer")
struct BacklogTests {
    @Test("A newcomer whose sources keep no log takes a larger buffer, and never lets the senders wait for a snapshot")
    func sourcesWithoutLogs() {
        var rounds = CatchUpRounds(bufferSizes: 10...100)
        for round in 0..<5 {
            rounds.begin(continuing: nil)
            rounds.noteMessage(bytes: 1000)
            #expect(rounds.takesMessage && rounds.drops(keptBytes: 100))
            #expect(rounds.drops(keptBytes: 99) == (round < 2))
            #expect(rounds.isOutrun == (round >= 3))
            rounds.end(wasInterrupted: false)
        }
    }

    @Test(
        "A second state from an earlier position leaves a gap, because the first state has replaced the messages in between"
    )
    func earlierState() {
        var backlog = Backlog(nil)
        for (position, hasGap) in [(10, false), (9, true), (10, false)] {
            backlog.noteState(at: UInt64(position))
            #expect(backlog.hasGap == hasGap)
            _ = backlog.loseState()
        }
    }
}
