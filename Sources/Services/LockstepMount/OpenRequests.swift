import Glibc
import LockstepFabric
import Synchronization

/// The requests of the kernel that have no answer yet. A request is used only while it is here, so it is answered exactly once.
final class OpenRequests: Sendable {
    private struct State {
        /// The requests by their numbers.
        var all: [UInt64: FuseRequest] = [:]
        var lastNumber: UInt64 = 0
    }

    private let state = Mutex(State())

    /// Keeps a request, and returns its number.
    func add(_ request: FuseRequest) -> UInt64 {
        state.withLock { state in
            state.lastNumber += 1
            state.all[state.lastNumber] = request
            return state.lastNumber
        }
    }

    /// Answers a request. Returns false if no process waits for the answer any more.
    @discardableResult
    func send(_ answer: FuseAnswer, to number: UInt64) -> Bool {
        guard let request = state.withLock({ $0.all.removeValue(forKey: number) }) else { return false }
        return request.send(answer)
    }

    var isEmpty: Bool { state.withLock { $0.all.isEmpty } }

    func isOpen(_ number: UInt64) -> Bool { state.withLock { $0.all[number] != nil } }

    /// Returns true if the calling process has received a signal, or if the request has been answered.
    func isInterrupted(_ number: UInt64) -> Bool { state.withLock { $0.all[number]?.isInterrupted ?? true } }

    /// Lets the processes end that a signal has killed. The kernel keeps a process until its request is answered.
    ///
    /// Other signals end no call, because programs do not expect `EINTR` from a file, and the update might still take effect.
    func releaseKilledProcesses() {
        let interrupted = state.withLock { $0.all.filter(\.value.isInterrupted).mapValues(\.thread) }
        for (number, thread) in interrupted where Self.isKilled(thread) { send(.status(EINTR), to: number) }
    }

    /// Returns true if a thread has a pending `SIGKILL`. The kernel turns each fatal signal into a pending `SIGKILL` of all threads.
    private static func isKilled(_ thread: pid_t) -> Bool {
        guard let status = KernelFile.text("/proc/\(thread)/status") else { return false }
        guard let line = status.split(separator: "\n").first(where: { $0.hasPrefix("SigPnd:") }) else { return false }
        // The line ends in 16 hexadecimal digits, whose lowest bit stands for the signal 1.
        guard let pending = UInt64(line.suffix(16), radix: 16) else { return false }
        return pending & (1 << UInt64(SIGKILL - 1)) != 0
    }
}
