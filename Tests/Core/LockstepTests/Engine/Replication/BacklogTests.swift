import Testing

@testable import LockstepEngine

@Suite("The messages of a newcomer")
struct BacklogTests {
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
