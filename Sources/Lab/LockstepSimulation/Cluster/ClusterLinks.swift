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
    /// The data of groups that a lasting fault holds back while heartbeats pass, and the time since which it does.
    private var stuckData: [[Item]] = [[], []]
    private var stuckSince: Int64?
    private let openedAt: Int64
    private var lastArrivals: [Int64] = [0, 0]
    private var lastMessages: [Int64] = [0, 0]
    private var lastBlocks: [Int64] = [0, 0]
    private lazy var blocks = ends.map { SimulatedBlocks(of: $0, over: self) }
    private let world: ClusterWorld

    private enum Item {
        case push(Snapshot)
        case doorbell(Int, wakes: Bool)
        case message(SimulatedMember.Message)
        case block(arrive: (SimulatedBlocks) -> Void)
    }

    init(_ one: ClusterProcess, _ other: ClusterProcess, world: ClusterWorld) {
        ends = [one, other]
        self.world = world
        openedAt = world.clock.now
    }

    func post(_ snapshot: Snapshot, from sender: ClusterProcess, isData: Bool) {
        if isData { postData(.push(snapshot), from: sender) } else { post(.push(snapshot), from: sender) }
    }

    /// Rings a doorbell at the other end, behind everything that was posted before.
    func ring(_ doorbell: Int, waking wakes: Bool, from sender: ClusterProcess) {
        postData(.doorbell(doorbell, wakes: wakes), from: sender)
    }

    /// Posts a message. Messages arrive in order, independently of pushes.
    func post(_ message: SimulatedMember.Message, from sender: ClusterProcess) { post(.message(message), from: sender) }

    /// Returns one end's channel for blocks.
    func blocks(of end: ClusterProcess) -> SimulatedBlocks { blocks[end === ends[0] ? 0 : 1] }

    /// Posts a block. Blocks arrive in order, independently of pushes.
    func post(from sender: ClusterProcess, block arrive: @escaping (_ receiver: SimulatedBlocks) -> Void) {
        postData(.block(arrive: arrive), from: sender)
    }

    private func postData(_ item: Item, from sender: ClusterProcess) {
        let direction = sender === ends[0] ? 0 : 1
        guard isOpen, !stuckData[direction].isEmpty || blocksData(direction) else { return post(item, from: sender) }
        stuckData[direction].append(item)
        if stuckSince == nil { stuckSince = world.clock.now }
    }

    private func blocksData(_ direction: Int) -> Bool {
        world.impairment?.blocksData(from: ends[direction].index, to: ends[1 - direction].index, openedAt: openedAt)
            == true
    }

    /// Returns the time that the retransmissions of some bytes take.
    private func lossDelay(ofBytes count: Int) -> Int64 {
        world.impairment?.lossDelay(ofBytes: count, between: ends[0].index, ends[1].index) ?? 0
    }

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
        case .block(let arrive): send(block: arrive, direction)
        }
    }

    private func send(block arrive: @escaping (SimulatedBlocks) -> Void, _ direction: Int) {
        let delay = world.random.pick(
            0...(world.random.oneIn(20) ? world.scenario.lateMessageDelay : world.delays.most))
        lastBlocks[direction] = max(lastBlocks[direction], world.clock.now + Int64(delay))
        world.clock.schedule(at: lastBlocks[direction]) { [self] in
            if isOpen, ends[1 - direction].isAlive { arrive(blocks[1 - direction]) }
        }
    }

    private func send(_ message: SimulatedMember.Message, _ direction: Int) {
        let sender = ends[direction]
        let receiver = ends[1 - direction]
        if world.impairment?.dropsMessage(ofBytes: message.size, from: sender.index) == true { return }
        let usual = world.random.pick(10...(world.random.oneIn(20) ? world.scenario.lateMessageDelay : 200))
        let delay = Int64(usual) + lossDelay(ofBytes: message.size)
        lastMessages[direction] = max(lastMessages[direction], world.clock.now + delay)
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
        let from = ends[direction]
        let to = ends[1 - direction]
        return world.isCut(from: from.index, to: to.index) || !to.isAlive
    }

    private func send(_ snapshot: Snapshot, _ direction: Int) {
        let sender = ends[direction]
        let receiver = ends[1 - direction]
        guard !world.scenario.isCoherent else { return receiver.arrive(snapshot, from: sender) }
        let delays = world.delays
        let now = world.clock.now
        // Even the slowest push is there soon after the faults have ended.
        let latest = max(now, world.scenario.healTime) + Int64(world.scenario.settings.heartbeatInterval)
        var time = max(min(now + delays.draw(from: sender.index, world.random), latest), lastArrivals[direction])
        time = max(time, now + lossDelay(ofBytes: 1))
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
        checkStuckData()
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

    /// Releases stuck data after its fault. Until then the time limit of a connection may end the channel, and another opens.
    private func checkStuckData() {
        guard isOpen, let since = stuckSince else { return }
        if blocksData(0) || blocksData(1) {
            if world.clock.now - since >= world.scenario.breakAfter { close() }
            return
        }
        for direction in 0...1 {
            for item in stuckData[direction] { post(item, from: ends[direction]) }
        }
        stuckData = [[], []]
        stuckSince = nil
    }

    /// Breaks the channel; data in flight is lost.
    func close() {
        guard isOpen else { return }
        isOpen = false
        held = [[], []]
        for end in 0...1 { ends[end].noteBroken(ends[1 - end]) }
    }
}
