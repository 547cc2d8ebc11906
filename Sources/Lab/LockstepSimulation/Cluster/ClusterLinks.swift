import Lockstep
import LockstepFabric
import LockstepProtocol

/// A channel between two processes: ordered in each direction, late when a link is cut, and gone when it breaks.
final class ClusterChannel {
    let ends: [ClusterProcess]
    private(set) var isOpen = true
    /// The time at which a direction was cut, and the items held back since.
    private(set) var cutSince: Int64?
    private var held: [[Item]] = [[], []]
    private var lastArrivals: [Int64] = [0, 0]
    private var lastMessages: [Int64] = [0, 0]
    private let world: ClusterWorld

    private enum Item {
        case push(Snapshot)
        case doorbell(Int, wakes: Bool)
        case message(SimulatedMember.Message)
    }

    init(_ one: ClusterProcess, _ other: ClusterProcess, world: ClusterWorld) {
        ends = [one, other]
        self.world = world
    }

    func post(_ snapshot: Snapshot, from sender: ClusterProcess) { post(.push(snapshot), from: sender) }

    /// Rings a doorbell at the other end, behind everything that was posted before.
    func ring(_ doorbell: Int, waking wakes: Bool, from sender: ClusterProcess) {
        post(.doorbell(doorbell, wakes: wakes), from: sender)
    }

    /// Posts a message. Messages arrive in order, independently of pushes.
    func post(_ message: SimulatedMember.Message, from sender: ClusterProcess) { post(.message(message), from: sender) }

    private func post(_ item: Item, from sender: ClusterProcess) {
        guard isOpen else { return }
        let direction = sender === ends[0] ? 0 : 1
        guard held[direction].isEmpty, !isCut(direction) else { return held[direction].append(item) }
        send(item, direction)
    }

    private func send(_ item: Item, _ direction: Int) {
        switch item {
        case .push(let snapshot): send(snapshot, direction)
        case .doorbell(let doorbell, let wakes): ring(doorbell, wakes, direction)
        case .message(let message): send(message, direction)
        }
    }

    private func send(_ message: SimulatedMember.Message, _ direction: Int) {
        let (sender, receiver) = (ends[direction], ends[1 - direction])
        let delay = world.random.pick(10...(world.random.oneIn(20) ? 6_000 : 200))
        lastMessages[direction] = max(lastMessages[direction], world.clock.now + Int64(delay))
        world.clock.schedule(at: lastMessages[direction]) { [self] in
            if isOpen, receiver.isAlive { receiver.tell(.message(message, from: sender)) }
        }
    }

    private func ring(_ doorbell: Int, _ wakes: Bool, _ direction: Int) {
        let receiver = ends[1 - direction]
        guard !world.scenario.isCoherent else { return receiver.ring(doorbell, waking: wakes) }
        world.clock.schedule(at: max(world.clock.now, lastArrivals[direction])) { [self] in
            if isOpen { receiver.ring(doorbell, waking: wakes) }
        }
    }

    private func isCut(_ direction: Int) -> Bool {
        let (from, to) = (ends[direction], ends[1 - direction])
        return world.isCut(from: from.index, to: to.index) || !to.isAlive
    }

    private func send(_ snapshot: Snapshot, _ direction: Int) {
        let (sender, receiver) = (ends[direction], ends[1 - direction])
        guard !world.scenario.isCoherent else { return receiver.arrive(snapshot, from: sender) }
        let delays = world.delays
        let now = world.clock.now
        // Even the slowest push is there soon after the faults have ended.
        let latest = max(now, world.scenario.healTime) + Int64(world.scenario.settings.heartbeatInterval)
        var time = max(min(now + delays.draw(from: sender.index, world.random), latest), lastArrivals[direction])
        for masks in delays.tear(snapshot, world.random) {
            world.clock.schedule(at: time) { [self] in
                if isOpen { receiver.arrive(snapshot, masks, from: sender) }
            }
            time = min(time + Int64(world.random.pick(0...delays.most)), max(time, latest))
        }
        world.clock.schedule(at: time) { [self] in
            if isOpen { receiver.arrive(snapshot, from: sender) }
        }
        lastArrivals[direction] = time
    }

    // MARK: - Cuts

    /// Releases held items once a cut has healed; breaks the channel if a cut lasts too long.
    func check() {
        guard isOpen else { return }
        for direction in 0...1 where !held[direction].isEmpty && !isCut(direction) {
            for item in held[direction] { send(item, direction) }
            held[direction] = []
        }
        guard isCut(0) || isCut(1) else { return cutSince = nil }
        let since = cutSince ?? world.clock.now
        cutSince = since
        if world.clock.now - since >= world.scenario.breakAfter { close() }
    }

    /// Breaks the channel; data in flight is lost.
    func close() {
        guard isOpen else { return }
        isOpen = false
        held = [[], []]
        for end in 0...1 { ends[end].noteBroken(ends[1 - end]) }
    }
}
