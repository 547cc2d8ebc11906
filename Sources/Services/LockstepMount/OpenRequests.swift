import Glibc
import LockstepFabric
import Synchronization

/// The requests of the kernel that have no answer yet. A request is used only while it is here, so it is answered exactly once.
final class OpenRequests: Sendable {
    private let state = Mutex((all: [UInt64: FuseRequest](), last: UInt64(0)))

    /// Keeps a request, and returns its number.
    func add(_ request: FuseRequest) -> UInt64 {
        state.withLock { state in
            state.last += 1
            state.all[state.last] = request
            return state.last
        }
    }

    /// Answers a request. Returns false if no process waits for the answer any more.
    @discardableResult
    func send(_ answer: FuseAnswer, to number: UInt64) -> Bool {
        state.withLock { $0.all.removeValue(forKey: number) }?.send(answer) ?? false
    }

    var isEmpty: Bool { state.withLock { $0.all.isEmpty } }

    func isOpen(_ number: UInt64) -> Bool { state.withLock { $0.all[number] != nil } }

    /// Returns true if the calling process has received a signal.
    func isInterrupted(_ number: UInt64) -> Bool { state.withLock { $0.all[number]?.isInterrupted ?? true } }

    /// Lets the processes end that a signal has killed. The kernel keeps a process until its request is answered.
    ///
    /// Other signals end no call, because programs do not expect `EINTR` from a file, and the update might still take effect.
    func releaseKilledProcesses() {
        let interrupted = state.withLock { $0.all.filter(\.value.isInterrupted).mapValues(\.thread) }
        for (number, thread) in interrupted where Self.isKilled(thread) { send(.status(EINTR), to: number) }
    }

    /// The kernel turns each fatal signal into a pending `SIGKILL` of all threads.
    private static func isKilled(_ thread: pid_t) -> Bool {
        let line = KernelFile.text("/proc/\(thread)/status")?.split(separator: "\n").first { $0.hasPrefix("SigPnd:") }
        return line.flatMap { UInt64($0.suffix(16), radix: 16) }.map { $0 & 1 << UInt64(SIGKILL - 1) != 0 } ?? false
    }
}
