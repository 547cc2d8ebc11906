import CLockstep
import Dispatch
import Lockstep
import Synchronization

/// A thread of a simulated process that may block. It runs only while the simulation's thread waits for it.
final class SimulatedThread: Sendable {
    private unowned let process: SimulatedProcess
    private let turnBegins = DispatchSemaphore(value: 0)
    private let turnEnds = DispatchSemaphore(value: 0)
    private let state = Mutex(State())

    private struct State {
        /// The word that the thread waits on, and the value that keeps it asleep.
        var awaited: (word: Word, value: UInt32)?
        /// The time on the thread's clocks.
        var time: Int64 = 0
        var hasEnded = false
        /// Released within the last turn, so that no `deinit` runs beside the simulation.
        var body: (@Sendable () -> Void)?
    }

    private struct Word: @unchecked Sendable {
        // Read while its owner waits on it, by the only thread that runs.
        let pointer: UnsafePointer<UInt32>
    }

    init(of process: SimulatedProcess, _ body: @escaping @Sendable () -> Void) {
        self.process = process
        state.withLock { $0.body = body }
        do {
            _ = try BlockingThread(name: "lockstep-sim") { [self] in
                beginTurn()
                lockstep_simulate_sleep(Unmanaged.passUnretained(self).toOpaque()) { thread, word, value in
                    guard let thread, let word else { return }
                    Unmanaged<SimulatedThread>.fromOpaque(thread).takeUnretainedValue().sleep(word, value)
                }
                state.withLock { $0.body.take() }?()
                state.withLock { $0.hasEnded = true }
                turnEnds.signal()
            }
        } catch {
            preconditionFailure("a simulation needs a few threads: \(error)")
        }
    }

    // MARK: - On the simulation's thread

    var hasEnded: Bool { state.withLock(\.hasEnded) }

    var mayGoOn: Bool { state.withLock { $0.awaited.map { $0.word.pointer.pointee != $0.value } ?? true } }

    /// Lets the thread go on without a cause, as a futex may.
    func wake() { state.withLock { $0.awaited = nil } }

    /// Runs the thread until it waits or ends.
    func goOn() {
        state.withLock {
            $0.time = now()
            $0.awaited = nil
        }
        turnBegins.signal()
        turnEnds.wait()
    }

    // MARK: - On this thread

    private func beginTurn() {
        turnBegins.wait()
        process.enter(at: state.withLock(\.time))
    }

    private func sleep(_ word: UnsafePointer<UInt32>, _ value: UInt32) {
        state.withLock { $0.awaited = (Word(pointer: word), value) }
        turnEnds.signal()
        beginTurn()
    }
}
