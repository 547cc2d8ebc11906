import LockstepCoreTesting
import LockstepProtocol
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// Blocks at each message until the latch opens.
private final class Recorder: MessageRunner, ReplicaState {
    let figures = ReplicaFigures()
    private let latch: Latch
    private let positions: Positions

    init(_ latch: Latch, _ positions: Positions) {
        self.latch = latch
        self.positions = positions
    }

    func run(_ message: OrderedMulticast.Message, _ waiting: InFlight?) {
        latch.pass()
        positions.all.withLock { $0.append(message.position) }
    }
}

private final class Positions: Sendable {
    let all = Mutex<[UInt64]>([])
    let roomsTold = Atomic<Int>(0)
}

@Suite("Dedicated threads", .timeLimit(.minutes(1)))
struct DedicatedThreadTests {
    private func message(_ position: UInt64, _ byteCount: Int) -> DedicatedThread.Message {
        DedicatedThread.Message(
            kept: KeptMessage(sender: 0, position: position, payload: Array(repeating: 0, count: byteCount)),
            waiting: nil)
    }

    private func makeThread(_ latch: Latch, _ positions: Positions, backlogMax: Int) throws -> DedicatedThread {
        let thread = DedicatedThread(backlogMax: backlogMax) { positions.roomsTold.wrappingAdd(1, ordering: .relaxed) }
        try thread.start()
        thread.hostMessages { Recorder(latch, positions) }
        return thread
    }

    /// Waits until everything before has run.
    private func settle(_ thread: DedicatedThread) async {
        await withCheckedContinuation { done in thread.inspect { _ in done.resume() } }
    }

    @Test("A full backlog signals once when it has room again")
    func isFullAtItsBoundAndTellsWhenThereIsRoomAgain() async throws {
        let latch = Latch.named(#function)
        let positions = Positions()
        let thread = try makeThread(latch, positions, backlogMax: 300)
        thread.put(message(0, 36))
        try await latch.waitForArrivals(1)
        // The first is not in the backlog any more.
        #expect(thread.room() == 300)
        for position in 1...3 { #expect(thread.put(message(UInt64(position), 36)) == 100) }
        #expect(thread.room() == nil)
        #expect(positions.roomsTold.load(ordering: .relaxed) == 0)
        latch.open()
        await settle(thread)
        #expect(positions.roomsTold.load(ordering: .relaxed) == 1)
        #expect(thread.room() == 300)
        #expect(positions.all.withLock { $0 } == [0, 1, 2, 3])
        thread.end()
    }

    @Test("An ended thread drops its backlog and still answers inspections")
    func endedThreadDropsItsBacklog() async throws {
        let latch = Latch.named(#function)
        let positions = Positions()
        let thread = try makeThread(latch, positions, backlogMax: 300)
        for position in 0..<3 { thread.put(message(UInt64(position), 0)) }
        try await latch.waitForArrivals(1)
        thread.end()
        thread.put(message(3, 0))
        latch.open()
        await settle(thread)
        #expect(positions.all.withLock { $0 } == [0])
        let isGone = await withCheckedContinuation { answer in thread.inspect { answer.resume(returning: $0 == nil) } }
        #expect(isGone)
    }

    @Test("A dedicated thread is released after it ends")
    func keepsNothingAliveAfterItsEnd() async throws {
        weak var weakThread: DedicatedThread?
        do {
            let thread = try makeThread(Latch.named(#function), Positions(), backlogMax: 300)
            weakThread = thread
            thread.end()
        }
        while weakThread != nil { try await Task.yieldUnlessCancelled() }
    }
}
