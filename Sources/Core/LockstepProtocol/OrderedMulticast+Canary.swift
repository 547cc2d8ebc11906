import LockstepFabric
import Synchronization

// Contained execution: the part of a group's ``Canary``, and that of the members that follow it.
extension OrderedMulticast {
    /// True if this member runs each message before the others.
    package var isCanary: Bool { gate.isCanary }

    /// True if the canary has taken messages, and has not noted yet that it has survived them.
    package var isAhead: Bool { gate.isAhead }

    // MARK: - At the canary

    /// True if messages may be taken. From when it has wedged to the trim, a member of a group with a canary takes none.
    @inline(__always)
    mutating func canTake() throws(ProtocolError) -> Bool {
        guard gate.hasCanary, stage != .trimmed else { return true }
        return try canaryLetsTake()
    }

    private mutating func canaryLetsTake() throws(ProtocolError) -> Bool {
        guard stage == .running, !isAhead else { return false }
        guard isCanary, let next = try nextStableMessage() else { return true }
        guard gate.hasAnnouncements else { return beginAhead(at: next) }
        announce(next)
        return true
    }

    /// Returns the position of the next message if it is stable. The next view may pass over the message that the canary names, so
    /// every member must have received it.
    private mutating func nextStableMessage() throws(ProtocolError) -> UInt64? {
        guard cursor < stable else { return nil }
        do {
            if hasMoreFilled { try lookAgain() }
        } catch {
            try checkPlace()
            throw error
        }
        let next = sources.reduce(.max) { min($0, $1.next) }
        return next < stable ? next : nil
    }

    private mutating func announce(_ position: UInt64) {
        row.canaryStep = CanaryStep(announcing: position).count
        if !rules.contains(.announce) { gate.close(at: position + 1) }
    }

    /// Notes that the canary is about to run messages; false if it must not, because a member has wedged the view.
    ///
    /// A member that wedges either reads this note, or is seen here.
    private mutating func beginAhead(at position: UInt64) -> Bool {
        guard gate.isOpen else { return false }
        runningMark?.set(position)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        guard isViewEnding else { return true }
        runningMark?.clear()
        gate.close(at: cursor)
        return false
    }

    /// The canary runs the messages that it has taken, and takes no more until ``noteSurvived()``.
    @inline(__always)
    mutating func endTaking(hasMessages: Bool) {
        guard isCanary, stage == .running else { return }
        if hasMessages { gate.noteAhead() } else { runningMark?.clear() }
    }

    /// Notes at the canary that the messages that were taken have run. The others hear of it with the next ``publish(_:)``.
    package mutating func noteSurvived() throws(ProtocolError) {
        guard isAhead, stage == .running else { return }
        gate.noteSurvived(below: cursor)
        row.canaryStep = CanaryStep(survived: cursor).count
        if gate.hasAnnouncements {
            if let next = try nextStableMessage() { announce(next) }
        } else {
            region.storeReleasing(Counter.pack(cursor, tag), at: layout.members[layout.me].row + CounterRow.survived)
            runningMark?.clear()
            atomicMemoryFence(ordering: .sequentiallyConsistent)
            if isViewEnding { gate.close(at: cursor) }
        }
    }

    /// True if the canary may show the results of all messages that it has taken: every member that wedges reports that it has
    /// survived them, so no decision on the next view leaves them out.
    package var isConfirmed: Bool {
        guard !isAhead else { return false }
        return !rules.contains(.clear) || (gate.hasAnnouncements ? echoedStep.survived >= cursor : gate.isOpen)
    }

    /// The word in which this member notes the position that it runs; nil unless it is a canary that does not announce.
    package var runningMark: RunningMark? {
        guard isCanary, !gate.hasAnnouncements else { return nil }
        return RunningMark(region: region, offset: layout.members[layout.me].row + CounterRow.running, tag: tag)
    }

    // MARK: - At every member

    /// Repeats the step of an announcing canary in this member's counters.
    @inline(__always)
    mutating func echoCanary() {
        if gate.hasAnnouncements, let other = otherCanary {
            row.canaryStep = max(row.canaryStep, count(other.canaryStep))
        }
    }

    /// Lets this member run the messages that the last ``observe()`` has cleared. To be called after a push, for which others wait.
    package mutating func followCanary() {
        guard gate.hasCanary, stage == .running else { return }
        if gate.hasAnnouncements {
            let step = isCanary || rules.contains(.echo) ? echoedStep : CanaryStep(count: row.canaryStep)
            gate.clear(below: isCanary ? step.announced : step.survived)
        } else if let other = otherCanary {
            let survived = CanaryStep(count: count(other.canaryStep)).survived
            // A member that has wedged may have read less.
            if survived > gate.cleared, !isViewEnding { gate.clear(below: survived) }
        }
    }

    /// The last step of the canary that the counters of all members show.
    private var echoedStep: CanaryStep {
        CanaryStep(count: others.reduce(row.canaryStep) { min($0, count($1.canaryStep)) })
    }

    /// The canary, if that is another member.
    private var otherCanary: Other? { isCanary ? nil : others.first { $0.member == gate.canary?.place } }

    /// True if a member has wedged the view, or uses the same memory for a later one.
    private var isViewEnding: Bool {
        let running = Counter.pack(0, tag)
        return others.contains { $0.hasBegun && $0.load(CounterRow.wedged) != running }
    }

    /// Marks this member as wedged. Returns how far the canary had got, read after that mark, and whether it may be in
    /// the middle of the next message.
    mutating func findCanary() -> (position: UInt64, canary: ReceivedAtWedge.Canary) {
        region.storeReleasing(Counter.pack(1, tag), at: layout.members[layout.me].row + CounterRow.wedged)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        gate.close(at: cursor)
        guard let other = otherCanary else { return (cursor, .itself) }
        let step = CanaryStep(count: row.canaryStep)
        let begun = gate.hasAnnouncements ? step.announced : count(other.load(CounterRow.running))
        let survived = max(cursor, gate.hasAnnouncements ? step.survived : count(other.load(CounterRow.survived)))
        return begun > survived ? (begun - 1, .running) : (survived, .well)
    }
}
