import Lockstep
import LockstepConsole
import LockstepFleet

/// Reports a member's result to its parent process, or to the other members.
typealias PerfSaying = @Sendable (PerfMessage) -> Void

extension MemberOptions {
    /// Reports a result, and stays in the cluster until the parent ends this process.
    func stay(saying message: PerfMessage) async throws {
        say(message)
        try await stay()
    }

    /// Reports a result on standard output.
    var say: PerfSaying { { Terminal.writeLine($0.line) } }

    /// Stays for the others until the parent ends this process.
    func stay() async throws {
        while true { try await Task.sleep(for: .seconds(PerfLimits.secondsMax)) }
    }
}

extension Node {
    /// Hosts groups that nothing is sent to.
    func hostIdleGroups(_ count: Int) async throws {
        var options = GroupOptions()
        options.ringBytes = PerfLimits.idleRingBytes
        for number in 0..<count {
            _ = try await hostRaw(GroupID("idle-\(number)"), options: options) { IdleReceiver() }
        }
    }
}

private struct IdleReceiver: RawReceiver {
    mutating func receive(_ message: RawMessage, _ bytes: RawSpan) {}
}
