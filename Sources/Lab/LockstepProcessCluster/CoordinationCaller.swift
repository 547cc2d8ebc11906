import CLockstep
import Glibc
import LockstepConsole
import Synchronization

/// A client that makes one call at a time and reports each beforehand, so that the history includes a call made just
/// before its member is killed.
package final class CoordinationCaller: Sendable {
    private let id: UInt64
    private let calls = Atomic<UInt64>(0)

    /// Creates a client. `id` must be unique among the clients of its member.
    package init(id: UInt64) { self.id = id }

    /// Returns a number that is unique in the whole process cluster.
    package func unique() -> UInt64 { UInt64(getpid()) << 40 | id << 32 | calls.add(1, ordering: .relaxed).newValue }

    /// Reports the start of a call, and returns its number.
    package func begin(_ call: CoordinationCall) -> UInt64 {
        let number = id << 32 | calls.add(1, ordering: .relaxed).newValue
        Terminal.writeLine(WorkerMessage.call(number, call, time: UInt64(lockstep_monotonic_ns())).line)
        return number
    }

    /// Reports an answer to a call. A call that listens reports each item that it receives, in order.
    package func end(_ number: UInt64, _ answer: CoordinationAnswer = CoordinationAnswer()) {
        Terminal.writeLine(WorkerMessage.answer(number, answer, time: UInt64(lockstep_monotonic_ns())).line)
    }

    /// Makes a call. If it throws, the call may or may not have taken effect.
    @discardableResult
    package func tell(_ call: CoordinationCall, _ body: () async throws -> CoordinationAnswer) async throws
        -> CoordinationAnswer
    {
        let number = begin(call)
        let answer = try await body()
        end(number, answer)
        return answer
    }
}
