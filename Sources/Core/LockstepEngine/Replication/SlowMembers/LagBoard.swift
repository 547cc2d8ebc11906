import LockstepProtocol
import Synchronization

/// Carries the complaints of a node's pollers, and the quarantines in its catalogue, to its membership.
package final class LagBoard: Sendable {
    private struct Verdict {
        let complaints: Complaints
        let view: UInt64
        let time: Int64
    }

    /// The step in which a poller was last seen, and the time at which it was first seen in that step.
    private struct Step {
        let number: UInt64
        let since: Int64
    }

    private struct State {
        /// The verdicts and the steps, by the indices of their pollers.
        var verdicts: [Int: Verdict] = [:]
        var steps: [Int: Step] = [:]
        var busyUntil = Int64.min
    }

    package let limits: LagLimits
    let quarantineTable = Mutex(QuarantineTable())
    private let log: NodeLog?
    private let state = Mutex(State())

    init(_ limits: LagLimits = LagLimits(), log: NodeLog? = nil) {
        self.limits = limits
        self.log = log
    }

    /// Returns the time that this node's disk has lately needed for a write, in nanoseconds.
    func ownWriteTime(at now: Int64) -> Int64 { log?.writeTime.value(at: now) ?? 0 }

    func publish(_ complaints: Complaints, in view: UInt64, by poller: Int, at now: Int64) {
        state.withLock { $0.verdicts[poller] = Verdict(complaints: complaints, view: view, time: now) }
    }

    /// Returns the complaints of all pollers about a view. The verdict of a poller that has become idle expires.
    package func complaints(in view: UInt64, at now: Int64) -> Complaints {
        state.withLock { state in
            state.verdicts.values.reduce(Complaints()) { all, verdict in
                let isCurrent = verdict.view == view && now - verdict.time <= limits.standstill
                return isCurrent ? all.union(verdict.complaints) : all
            }
        }
    }

    /// Returns true if one of the pollers is in a long step, or is catching up after one. Call it at each heartbeat.
    func isBusy(_ pollers: [PollerProgress], at now: Int64) -> Bool {
        state.withLock { state in
            for (index, poller) in pollers.enumerated() {
                let progress = poller.snapshot
                guard !progress.isParked, let step = state.steps[index], step.number == progress.steps else {
                    state.steps[index] = Step(number: progress.steps, since: now)
                    continue
                }
                if now - step.since >= limits.standstill / 2 { state.busyUntil = now + 2 * limits.standstill }
            }
            return now < state.busyUntil
        }
    }
}
