import Lockstep
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol

/// The disks of one simulated cluster: the time that accesses take, and the faults that strike at an access.
///
/// `@unchecked Sendable`: the threads of a simulation run one at a time.
final class ClusterDisks: @unchecked Sendable {
    private unowned let world: ClusterWorld
    private let setup: DurableSetup
    /// The directory of each node.
    private let directories: [SimulatedDirectory]
    private let damagedPaths: Set<String>
    private let hasFaults: Bool
    private var users: [UInt64: User] = [:]
    /// The number of accesses of all nodes until they all crash.
    var accessesLeft = Int.max
    /// True if all nodes have crashed, and none starts in this cluster any more.
    private(set) var isDown = false
    /// True once some node of this cluster has begun the durable group.
    private var hasRecovered = false

    private enum Fault: String, CaseIterable {
        case crash = "crashes at an access to its disk"
        case full = "finds its disk full"
        case failedSync = "will fail to sync a file"
        case hang = "waits for a disk that hangs"
    }

    /// One incarnation's use of the disks.
    private final class User {
        let process = SimulatedDisk.Process()
        /// The threads sleep here while their accesses take time.
        let sleeper = Sleeper()
        /// The longest usual time of an access, in nanoseconds.
        var latency = 1
        var accessesUntilFault = Int.max
    }

    init(
        _ directories: [SimulatedDirectory], damagedPaths: Set<String>, _ setup: DurableSetup, hasFaults: Bool,
        in world: ClusterWorld
    ) {
        self.directories = directories
        self.damagedPaths = damagedPaths
        self.setup = setup
        self.hasFaults = hasFaults
        self.world = world
    }

    // MARK: - Processes

    /// Returns true if a node can start. Another node of its host may be recording a vote in its directory.
    func isAvailable(to node: Int) -> Bool { !isDown && !directories[node].isLocked }

    /// Returns the storage of a process that is about to start.
    func storage(for record: MemberRecord) -> SimulatedStorage {
        let user = User()
        let directory = directories[record.peer.index]
        check(directory, of: record)
        users[record.incarnation] = user
        user.latency = world.random.draw { $0.pick(world.scenario.diskLatencies) }
        if hasFaults, world.random.oneIn(4) { user.accessesUntilFault = world.random.pick(1...300) }
        user.process.willAccess = { [unowned self] isSync in
            // The directory is opened before the process is known.
            if let process = world.processes[record.incarnation] { access(by: process, user, isSync: isSync) }
        }
        return SimulatedStorage(
            SimulatedDisk(directory, siblings: setup.isOneHost ? directories : [], in: user.process),
            among: setup.nodeCount, segmentBytes: setup.segmentBytes,
            failureTimeout: .nanoseconds(ClusterWorld.stamp(world.scenario.settings.timeout)),
            diskTimeout: .nanoseconds(ClusterWorld.stamp(world.scenario.diskTimeout))
        ) { [unowned self, process = user.process] text in
            if process.isAlive { world.processes[record.incarnation]?.note(text) }
        }
    }

    /// Reports damage that no fault explains: crashes alone leave none.
    private func check(_ directory: SimulatedDirectory, of record: MemberRecord) {
        let contents = DirectoryContents(directory)
        world.trace.note(
            record.peer.index, at: world.clock.now, "#\(record.incarnation) opens \(directory.path): \(contents)")
        guard let damage = contents.damage.first, contents.history == nil || !damagedPaths.contains(directory.path)
        else { return }
        world.report(Violation(.integrity, "Node \(record.name) finds damage that no fault explains. \(damage)"))
        // The start must not fail before the run ends.
        directory.erase()
    }

    /// Takes the disks from a process that has ended. A host of its own may have lost power.
    func noteEnd(of process: ClusterProcess) {
        let user = users.removeValue(forKey: process.record.incarnation)
        user?.process.kill()
        user?.sleeper.wake()
        guard hasFaults, !isDown, !setup.isOneHost, world.random.oneIn(2) else { return }
        process.note("loses power")
        directories[process.index].failPower()
    }

    /// At times ends the view just when the first node has begun the group, so that other replicas wedge before they learn of that.
    func noteTurn(of process: ClusterProcess, in view: UInt64) {
        guard !hasRecovered, process.engine.member.has(DurableSetup.group) else { return }
        hasRecovered = true
        guard world.random.oneIn(2) else { return }
        process.note("begins the group just before view \(view) ends")
        for other in world.alive { other.tell(.changeWanted(view: view)) }
    }

    /// Kills all processes at once.
    func crashAll() {
        guard !isDown else { return }
        isDown = true
        world.trace.note(at: world.clock.now, "all nodes end")
        for process in world.alive { process.stop() }
    }

    /// Ends the faults that wait for an access.
    func heal() {
        for user in users.values {
            user.process.isFull = false
            user.process.failsSync = false
        }
    }

    // MARK: - On a simulated thread

    private func access(by process: ClusterProcess, _ user: User, isSync: Bool) {
        if isSync, let delay = world.impairment?.syncDelay(at: process.index) {
            wait(until: world.clock.now + delay, process, user)
        }
        if isSync || world.random.oneIn(8) {
            wait(until: world.clock.now + Int64(world.random.pick(1...user.latency)), process, user)
        }
        guard user.process.isAlive, !world.isHealed else { return }
        accessesLeft -= 1
        user.accessesUntilFault -= 1
        guard accessesLeft > 0 else { return crashAll() }
        guard user.accessesUntilFault == 0 else { return }
        let fault = world.random.draw { $0.pick(Fault.allCases + [.crash]) }
        process.note(fault.rawValue)
        switch fault {
        case .crash: process.crash(after: 0, isKnown: world.random.oneIn(2))
        case .full: user.process.isFull = true
        case .failedSync: user.process.failsSync = true
        case .hang:
            wait(
                until: min(world.clock.now + Int64(world.random.pick(2_000...30_000)), world.scenario.healTime),
                process, user)
        }
    }

    /// Blocks until a time, or until the process has ended.
    private func wait(until time: Int64, _ process: ClusterProcess, _ user: User) {
        world.clock.schedule(at: max(time, world.clock.now)) {
            user.sleeper.wake()
            process.wake()
        }
        while user.process.isAlive, world.clock.now < time { user.sleeper.sleep(since: user.sleeper.wakes) }
    }
}
