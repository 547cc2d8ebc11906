import CLockstep
import Lockstep
import LockstepFabric
import LockstepLog
import LockstepSimulation
import LockstepTesting
import Logging
import Testing

@testable import LockstepMirror

/// Forces a promotion while paths stall, nodes pause, all processes restart, and an operator changes the nodes' fences.
///
/// The nodes run the real `FenceKeeper`, `MirrorFeed` and `WitnessCaller`, the mirror the real `Follower`, the promotion the real
/// `LeaseRevoker`, and the witness the real `WitnessState`. The simulation computes no lease: it only reads the nodes' fences.
final class FenceSimulation {
    /// A bug that the simulation injects into the surroundings of the real code.
    enum Bug: CaseIterable {
        case leaseFromReceipt, noWait, revocationInMemory, grantsForgotten, mirrorRunsOn, fenceForgotten, clockTooSlow
    }

    enum Outcome { case promoted, refused, splitBrain }

    /// The process of one node.
    private struct Host {
        let node: FencedNode
        let feed: MirrorFeed
        let caller: WitnessCaller?
        var pausedUntil: Int64 = 0
    }

    private static let stepNanoseconds: Int64 = 250_000_000
    private static let witnessAddress = NodeAddress("witness", port: 7400)
    private static let policies: [Mirroring.Policy] = [
        .witness(witnessAddress), .witness(witnessAddress), .stopWithMirror, .noFence,
    ]

    private var random: SeededRandom
    private let injectedBug: Bug?
    private let network: RegionNetwork
    private let disk: SimulatedDisk
    private var hosts: [Host] = []
    private var lastIncarnation: UInt64 = 0
    private var follower: Follower?
    private var witness: WitnessState
    private let witnessChannels: RegionNetwork.Endpoint
    private var witnessLinks: [UInt64: Link<WitnessRequest, WitnessAnswer>] = [:]
    private var isPromoting = false
    /// The average number of steps between two restarts of a node. Some faults need restarts, and others need old leases.
    private let stepsPerRestart: Int

    static func run(seed: UInt64, injectedBug: Bug? = nil) throws -> Outcome {
        defer { lockstep_simulate_time(0) }
        return try FenceSimulation(seed: seed, injectedBug: injectedBug).run()
    }

    private init(seed: UInt64, injectedBug: Bug?) throws {
        self.injectedBug = injectedBug
        random = SeededRandom(seed: seed)
        stepsPerRestart = seed.isMultiple(of: 2) ? 8 : 200
        network = try RegionNetwork()
        disk = SimulatedDisk(SimulatedDirectory("/mirror", random: SharedRandom(SeededRandom(seed: seed))))
        witness = WitnessState(.init(), at: network.time)
        witnessChannels = RegionNetwork.Endpoint(
            on: "witness", of: network, listeningAt: ChannelAddress.ofWitness(at: Self.witnessAddress).id)
    }

    private func run() throws -> Outcome {
        for name in ["a", "b"].prefix(random.pick(1...2)) {
            let empty = Manifest(owner: LogOwner(cluster: "east", node: name), identity: 1)
            hosts.append(try startNode(with: empty))
        }
        try startMirror()
        for _ in 0..<10 { try step() }
        let allServe = hosts.allSatisfy { serves($0) }
        try #require(allServe, "Without faults, every node gets its lease.")
        for _ in 0..<random.pick(0...20) { try stepWithFaults() }
        guard let unfenced = try promote() else { return .refused }
        for _ in 0..<20 {
            if hosts.contains(where: { serves($0) && !unfenced.contains($0.node.name) }) { return .splitBrain }
            try stepWithFaults()
        }
        return .promoted
    }

    /// Returns the nodes that the promotion tells the operator to end by hand; nil if the witness cannot be reached.
    private func promote() throws -> Set<String>? {
        isPromoting = true
        if injectedBug != .mirrorRunsOn { follower = nil }
        let directory = try follower?.logs.directory ?? MirrorDirectory(on: disk, cluster: nil)
        let wait: () -> Void = {
            do { try self.stepWithFaults() } catch { Issue.record(error) }
        }
        let revoker = LeaseRevoker(
            directory: directory,
            connect: {
                let channels = RegionNetwork.Endpoint(on: "mirror", of: self.network)
                channels.wait = wait
                return channels
            },
            pause: { _ in wait() })
        do {
            try revoker.endLeases(promotions: 0, until: { injectedBug == .noWait }, { _ in })
        } catch let error as LockstepError where error.code == .timedOut {
            return nil
        }
        return Set(directory.record.policies.filter { $0.value == .noFence }.keys)
    }

    // MARK: - The processes

    /// The time on the nodes' clocks, which are as slow as the protocol allows.
    private var nodeTime: Int64 { injectedBug == .clockTooSlow ? network.time / 2 : network.time * 10 / 11 }

    private func serves(_ host: Host) -> Bool { nodeTime < host.node.fenceEnd }

    private func startNode(with manifest: Manifest) throws -> Host {
        lockstep_simulate_time(nodeTime)
        lastIncarnation += 1
        let node = FencedNode(manifest, policy: random.pick(Self.policies), incarnation: lastIncarnation)
        let keeper = try FenceKeeper(node, at: nodeTime)
        let listener = RegionNetwork.Endpoint(on: node.name, of: network, listeningAt: lastIncarnation)
        var caller: WitnessCaller?
        if case .witness(let address) = node.policy {
            caller = WitnessCaller(at: address, for: node, keeper, RegionNetwork.Endpoint(on: node.name, of: network))
        }
        return Host(node: node, feed: MirrorFeed(node, keeper, listener), caller: caller)
    }

    private func startMirror() throws {
        lockstep_simulate_time(network.time)
        // The former process releases the lock of the directory.
        follower = nil
        follower = Follower(
            try MirrorDirectory(on: disk, cluster: "east"), RegionNetwork.Endpoint(on: "mirror", of: network),
            scrubs: false, view: { [unowned self] in hosts.map(\.node.view.me) })
    }

    /// Lets each process take one turn, and leaves this thread's clock at the mirror's time.
    private func step() throws {
        network.time += Self.stepNanoseconds
        lockstep_simulate_time(nodeTime)
        for host in hosts where network.time >= host.pausedUntil {
            try host.feed.turn()
            try host.caller?.turn()
        }
        lockstep_simulate_time(network.time)
        try follower?.turn { network.time }
        for case (let channel, .message(let piece, _)) in witnessChannels.takeEvents(waitingUntil: nil) {
            let link = witnessLinks[channel] ?? Link(channel, of: witnessChannels)
            witnessLinks[channel] = link
            link.send(link.receive(piece).map(answer))
        }
    }

    private func answer(_ request: WitnessRequest) -> WitnessAnswer {
        let answer = witness.answer(request, at: network.time)
        // A node counts a lease from its receipt if the time of the request is in the future.
        if case .grant = answer, injectedBug == .leaseFromReceipt { return .grant(.max) }
        return answer
    }

    // MARK: - The faults

    private func stepWithFaults() throws {
        let index = random.pick(0...hosts.count - 1)
        let faultEnd = network.time + Int64(random.pick(1...24)) * Self.stepNanoseconds
        if random.oneIn(6) {
            let ends = random.shuffled([hosts[index].node.name, "mirror", "witness"])
            network.stalledUntil[RegionNetwork.Path(from: ends[0], to: ends[1])] = faultEnd
        }
        if random.oneIn(30) { hosts[index].pausedUntil = faultEnd }
        if random.oneIn(stepsPerRestart) {
            var manifest = hosts[index].node.manifest
            if injectedBug == .fenceForgotten { manifest.mirroring = nil }
            hosts[index] = try startNode(with: manifest)
        }
        if random.oneIn(30), !isPromoting { try startMirror() }
        if random.oneIn(12) { restartWitness() }
        try step()
    }

    private func restartWitness() {
        for link in witnessLinks.values { link.close() }
        witnessLinks = [:]
        witness = WitnessState(
            injectedBug == .revocationInMemory ? .init() : witness.record,
            at: injectedBug == .grantsForgotten ? network.time - Timing.grantTerm : network.time)
    }
}

/// One incarnation of a node without groups. Such a node never ends for a promotion, so only its fence stops it.
///
/// `@unchecked Sendable`: one thread runs the whole simulation.
private final class FencedNode: PrimaryNode, @unchecked Sendable {
    let policy: Mirroring.Policy
    let logger = Logger(label: "node") { _ in SwiftLogNoOpLogHandler() }
    let configuration: NodeConfiguration
    let view: ClusterView
    let bytesWritten = 0
    private(set) var manifest: Manifest
    private(set) var fenceEnd = Int64.min

    var name: String { configuration.name }

    init(_ manifest: Manifest, policy: Mirroring.Policy, incarnation: UInt64) {
        self.manifest = manifest
        self.policy = policy
        configuration = NodeConfiguration(cluster: manifest.owner.cluster, name: manifest.owner.node, expecting: 1)
        let member = ClusterView.Member(
            name: manifest.owner.node, rank: 0, incarnation: incarnation, processID: 0, regionSize: 0, peer: Peer(0))
        view = ClusterView(number: incarnation, members: [member], rank: 0)
    }

    func setFence(until end: Int64, refusal: LockstepError?) { fenceEnd = end }

    func change(_ body: @escaping @Sendable (inout Manifest) -> Void) { body(&manifest) }

    func endAsSuperseded() { Issue.record("A node without groups has ended for a promotion.") }

    func endAsSuperseded(after answer: @escaping @Sendable () -> Void) { endAsSuperseded() }

    func survey(then done: @escaping @Sendable (LogSurvey?) -> Void) { done(nil) }
}
