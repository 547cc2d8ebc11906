import LockstepFabric

/// One node: a poller that takes turns over its changed groups, as the real one does, and parks when there is nothing
/// to do.
package final class SimulatedNode {
    let index: Int
    let fabric: SimulatedFabric
    /// The node's speed.
    var pace: Scenario.Pace
    private let world: SimulatedWorld
    private let multicasts: [SimulatedMulticast]
    private var pausedUntil: Int64 = 0
    /// The numbers of the groups that the next turn has to look at.
    private var changed: Set<Int> = []
    /// The steps of the current turn.
    private var steps: [(multicast: SimulatedMulticast, step: SimulatedMulticast.Step)] = []
    private var nextStep = 0
    /// The number of messages that the current group has delivered in this turn.
    private var deliveryCount = 0
    private var hasWorked = false

    init(
        index: Int, fabric: SimulatedFabric, multicasts: [SimulatedMulticast], pace: Scenario.Pace,
        world: SimulatedWorld
    ) {
        self.index = index
        self.fabric = fabric
        self.multicasts = multicasts
        self.pace = pace
        self.world = world
    }

    func start() {
        fabric.onWake = { [unowned self] in
            note("wakes up")
            scheduleTurn()
        }
        for multicast in multicasts {
            multicast.onCommit = { [unowned self, unowned multicast] in mark(multicast) }
            changed.insert(multicast.group.number)
        }
        scheduleTurn()
    }

    /// Marks a group as changed by the program, and wakes the poller.
    private func mark(_ multicast: SimulatedMulticast) {
        changed.insert(multicast.group.number)
        fabric.wake()
    }

    /// True if the program here waits for nothing.
    func isDone(group: Int) -> Bool { multicasts.allSatisfy { $0.group.number != group || $0.isDone } }

    /// Delays every turn, and the remaining steps of the current one, until `time`.
    func pause(until time: Int64) {
        note("is paused until \(time)")
        pausedUntil = max(pausedUntil, time)
    }

    /// Queues messages that the program at this node wants to send.
    func queue(_ sizes: [Int], group: Int) {
        guard let multicast = multicasts.first(where: { $0.group.number == group }) else { return }
        note("group \(group): wants to send \(sizes.count) messages of \(sizes.reduce(0, +)) bytes")
        multicast.queue(sizes: sizes)
        mark(multicast)
    }

    // MARK: - Turns

    private func scheduleTurn() {
        world.clock.schedule(after: world.random.pick(1...pace.turn)) { [unowned self] in
            hasWorked = false
            beginTurn()
            goOn()
        }
    }

    private func beginTurn() {
        fabric.takeDoorbells { changed.insert($0) }
        steps = multicasts.filter { changed.contains($0.group.number) }
            .flatMap { multicast in SimulatedMulticast.Step.allCases.map { (multicast, $0) } }
        changed.removeAll()
        nextStep = 0
    }

    /// Runs the steps of a turn. If this node is slow, pushes arrive between the steps.
    private func goOn() {
        guard world.clock.now >= pausedUntil else {
            return world.clock.schedule(at: pausedUntil) { [unowned self] in goOn() }
        }
        do {
            while nextStep < steps.count {
                try takeStep()
                if pace.step > 0 { return scheduleStep() }
            }
            try finishTurn()
        } catch {
            world.report(error)
        }
    }

    private func scheduleStep() {
        world.clock.schedule(after: world.random.pick(0...pace.step)) { [unowned self] in goOn() }
    }

    private func takeStep() throws(Violation) {
        let (multicast, step) = steps[nextStep]
        switch step {
        case .send: send(multicast)
        case .publish: try publish(multicast)
        case .deliver: if try deliver(multicast) { return }
        }
        nextStep += 1
        deliveryCount = 0
    }

    private func finishTurn() throws(Violation) {
        if !hasWorked { try park() }
        if !fabric.isParked { scheduleTurn() }
    }

    /// Parks, unless a last check finds work. That check is a whole turn, with all its effects.
    private func park() throws(Violation) {
        var failure: Violation?
        fabric.park(until: nil) {
            do {
                beginTurn()
                while nextStep < steps.count { try takeStep() }
            } catch {
                failure = error as? Violation
            }
            return hasWorked
        }
        if let failure { throw failure }
        if fabric.isParked { note("parks") }
    }

    // MARK: - Steps

    private func send(_ multicast: SimulatedMulticast) {
        guard let count = multicast.send() else { return }
        noteWork(multicast)
        note("group \(multicast.group.number): sends \(count) messages")
    }

    private func publish(_ multicast: SimulatedMulticast) throws(Violation) {
        guard let count = try multicast.publish() else { return }
        noteWork(multicast)
        note("group \(multicast.group.number): pushes \(count) bytes")
    }

    /// Delivers some messages; false if there are none, or if this turn has reached its limit.
    private func deliver(_ multicast: SimulatedMulticast) throws(Violation) -> Bool {
        let rest = pace.deliveriesMax - deliveryCount
        let deliveries = rest > 0 ? try multicast.deliver(upTo: rest, among: world.fabrics) : []
        guard !deliveries.isEmpty else {
            if multicast.owesRelease { noteWork(multicast) }
            return false
        }
        deliveryCount += deliveries.count
        noteWork(multicast)
        for delivery in deliveries { note("group \(multicast.group.number): delivers \(delivery)") }
        return true
    }

    private func noteWork(_ multicast: SimulatedMulticast) {
        hasWorked = true
        changed.insert(multicast.group.number)
    }

    private func note(_ text: @autoclosure () -> String) {
        world.trace.note(index, at: world.clock.now, text())
    }
}
