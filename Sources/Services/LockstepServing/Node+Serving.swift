import Glibc
import Lockstep

extension Node {
    /// Waits until a server that stops has answered its clients. By default it has the same share of `leaveTimeout` as the node's own calls.
    package func waitForAnswers(within time: Duration? = nil, until isDone: @escaping @Sendable () async -> Bool) async
    {
        let deadline = ContinuousClock.now + (time ?? configuration.leaveTimeout / 5)
        // A task of its own, because a program may stop its server by cancelling a task. Only a cancelled sleep throws.
        await Task {
            while await !isDone(), ContinuousClock.now < deadline { try? await Task.sleep(for: .milliseconds(5)) }
        }.value
    }

    /// The resident bytes of the process, and the bytes at which the node refuses writes; nil if it has no such limit.
    package var memory: (used: Int, limit: Int?) {
        get async {
            let uses = await report().resources.filter { $0.kind == .memory }
            let physical = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
            return (uses.first?.used ?? 0, uses.map(\.limit).filter { $0 < physical }.min())
        }
    }
}
