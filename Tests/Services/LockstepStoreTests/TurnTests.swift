import Glibc
import LockstepServing
import NIOCore
import Testing

@Suite("The turns of busy clients", .timeLimit(.minutes(2)))
struct TurnTests {
    @Test("No busy client has its next turn before the last of them has paused")
    func sharedPause() async {
        let tasks = EventLoopTasks()
        let (events, log) = AsyncStream<String>.makeStream()
        tasks.eventLoop.execute {
            tasks.afterReadingSockets { log.yield("first") }
            // The turn of the second client is longer than the pause of the first.
            usleep(2000)
            tasks.eventLoop.scheduleTask(in: .nanoseconds(0)) { _ = log.yield("other work") }
            tasks.afterReadingSockets { log.finish() }
        }
        #expect(await events.reduce(into: []) { $0.append($1) } == ["other work", "first"])
    }
}
