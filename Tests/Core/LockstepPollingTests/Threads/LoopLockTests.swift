import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine

/// Tests of the lock that decides which thread runs a poller's loop.
@Suite("The loop lock", .timeLimit(.minutes(1)))
struct LoopLockTests {
    @Test("A task can take the loop lock only after the poller releases it")
    func belongsToTheThreadUntilThatSleeps() {
        let loopLock = LoopLock()
        #expect(!loopLock.takeIfFree())
        #expect(!loopLock.isWanted)
        #expect(!loopLock.ask())
        #expect(loopLock.isWanted)
        loopLock.forgetWish()
        #expect(!loopLock.isWanted)
        #expect(!loopLock.ask())
        loopLock.letGo()
        #expect(loopLock.ask())
        #expect(loopLock.takeIfFree())
        #expect(!loopLock.takeIfFree())
        loopLock.letGo()
        loopLock.takeBack()
        #expect(!loopLock.isWanted)
        #expect(!loopLock.takeIfFree())
    }

    /// The thread takes it back as often as it lets go, and never while a task has it.
    @Test("Two threads never hold the loop lock at once")
    func isNeverInTwoHands() async {
        let ship = Ship()
        await withTaskGroup { group in
            for _ in 0..<3 { group.addTask { await ship.borrowLoop() } }
            await withUnsafeContinuation { end in
                let thread = try? BlockingThread(name: "loop lock") {
                    for _ in 0..<20_000 { ship.sailOn() }
                    ship.isOver.store(true, ordering: .relaxed)
                    end.resume()
                }
                #expect(thread != nil)
            }
        }
        #expect(ship.mistakes.load(ordering: .relaxed) == 0)
    }
}

/// State that only the thread holding the loop lock may touch.
private final class Ship: Sendable {
    let loopLock = LoopLock()
    let isOver = Atomic<Bool>(false)
    let mistakes = Atomic<Int>(0)
    private let hands = Atomic<Int>(0)

    func sailOn() {
        steer()
        loopLock.letGo()
        loopLock.takeBack()
    }

    func borrowLoop() async {
        while !isOver.load(ordering: .relaxed) {
            if loopLock.takeIfFree() {
                steer()
                loopLock.letGo()
            } else {
                await Task.yield()
            }
        }
    }

    private func steer() {
        if hands.exchange(1, ordering: .relaxed) != 0 { mistakes.wrappingAdd(1, ordering: .relaxed) }
        for _ in 0..<100 where hands.load(ordering: .relaxed) != 1 { mistakes.wrappingAdd(1, ordering: .relaxed) }
        hands.store(0, ordering: .relaxed)
    }
}
