import LockstepProtocol
import Logging

// Keeps one wrong wall clock from moving the time of the groups.
extension Membership {
    /// The time for which a clock that was wrong is still reported, in nanoseconds.
    private static let wrongClockMemory: Int64 = 600_000_000_000

    /// Publishes this node's wall clock, compares it with the other members' clocks, and sets the node's time.
    func compareClocks() {
        let others = machine.view.members.filter { $0 != me }.map { member in
            let reading = machine.wallClock(of: member)
            return (member.incarnation, reading.map { $0.time - now()...$0.time - $0.readAfter })
        }
        let before = now()
        let wall = readWallClock()
        let after = now()
        clocks.compare(own: wall - after...wall - before, others: others)
        let clock = resources.pollers.clock
        clock.set(offset: clocks.offset + (configuration.testHooks?.clockAdvance() ?? 0))
        if clocks.isConclusive, !clock.isCompared { clock.isCompared = true }
        machine.wallClock = UInt64(clamping: wall)
        machine.hostTime = UInt64(clamping: clock.nanoseconds)
        noteWrongClocks(at: after)
    }

    private func noteWrongClocks(at time: Int64) {
        guard !clocks.errors.isEmpty || !disagreeingSince.isEmpty || !wrongClocks.isEmpty else { return }
        disagreeingSince = clocks.errors.reduce(into: [:]) { $0[$1.key] = disagreeingSince[$1.key] ?? time }
        let former = wrongClocks
        wrongClocks = former.filter { time - $0.value.foundAt < Self.wrongClockMemory }
        for name in wrongClocks.keys { wrongClocks[name]?.lasts = false }
        // If all clocks step at once, the heartbeats tell of that one after the other.
        let tolerance = 3 * configuration.membershipSettings.heartbeatInterval
        for member in machine.view.members {
            guard let error = clocks.errors[member.incarnation], let since = disagreeingSince[member.incarnation],
                time - since > tolerance
            else { continue }
            let clock = WrongClock(member: member.name, seconds: Int((Double(error) / 1e9).rounded()), foundAt: time)
            wrongClocks[clock.member] = clock
            guard former[clock.member]?.lasts != true else { continue }
            logger.warning(
                "the clock of a member is wrong, and is ignored: check the time service on its host",
                metadata: ["member": "\(clock.member)", "secondsAhead": "\(clock.seconds)"])
        }
    }
}
