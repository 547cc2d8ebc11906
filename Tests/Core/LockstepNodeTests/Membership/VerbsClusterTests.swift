import CLockstepVerbsStandIn
import Foundation
import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol
import Logging
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("A cluster over RDMA", .serialized, .timeLimit(.minutes(3)))
struct VerbsClusterTests {
    @Test("Every member runs every update over RDMA, and a new member gets the state")
    func everyMemberRunsEveryUpdateAndANewcomerGetsTheState() async throws {
        let rig = try Rig()
        let nodes = try await rig.found()
        let ledgers = try await hostLedger(on: nodes)
        for ledger in ledgers {
            for _ in 0..<20 { _ = try await ledger.deposit(1, to: "x") }
        }
        for ledger in ledgers { #expect(try await ledger.balance(of: "x") == 60) }
        let status = try await nodes[0].status
        #expect(status.members.map(\.link) == [nil, .verbs, .verbs])
        #expect(status.members[1].linkReason?.contains(rig.hosts.address(of: 1)) == true)
        #expect(status.rdma?.device == rig.hosts.device(of: 1))

        let late = try await rig.join("late", on: 1)
        let ledger = try await late.host("ledger") { Ledger(actorSystem: $0) }
        #expect(try await ledger.balance(of: "x") == 60)
        #expect(try await ledger.deposit(1, to: "x") == 61)
        #expect(try await late.status.members.map(\.link) == [.verbs, .verbs, .verbs, nil])
        await leave(nodes + [late])
    }

    @Test("Messages that wrap the ring arrive intact over RDMA")
    func messagesThatFillTheRingMoreThanOnceArriveWhole() async throws {
        let rig = try Rig()
        let nodes = try await rig.found()
        let ledgers = try await hostLedger(on: nodes)
        let bytes = (0..<200_000).map { UInt8(truncatingIfNeeded: $0) }
        for ledger in ledgers {
            for _ in 0..<10 { #expect(try await ledger.store(bytes) == bytes.count) }
        }
        await leave(nodes)
    }

    /// Of two members that have lost only each other, the higher rank is left out as well.
    @Test(
        "A member that is cut off rejoins when its link is restored",
        arguments: [RDMAHosts.Fault.cutOff(3), .cutBetween(2, 3)])
    func cutOffMemberRejoins(fault: RDMAHosts.Fault) async throws {
        let rig = try Rig()
        var cut = rig.configuration("c", on: 3)
        cut.rejoin = .automatically
        let configuration = cut
        async let a = rig.join("a", on: 1)
        async let b = rig.join("b", on: 2)
        async let c = rig.join(configuration)
        let nodes = try await [a, b, c]
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[2].deposit(5, to: "x") == 5)
        try rig.hosts.begin(fault)
        let left = try await nodes[0].view { $0.members.count == 2 }
        #expect(nodes[0].names(in: left) == ["a", "b"])
        #expect(try await ledgers[0].deposit(1, to: "x") == 6)
        await #expect(throws: LockstepError.self) { _ = try await ledgers[2].deposit(1, to: "y") }
        try rig.hosts.end(fault)
        let healed = try await nodes[1].view { $0.number > left.number && $0.members.count == 3 }
        #expect(nodes[1].names(in: healed) == ["a", "b", "c"])
        while (try? await ledgers[2].balance(of: "x")) != 6 { try await Task.sleep(for: .milliseconds(10)) }
        #expect(try await ledgers[1].balance(of: "y") == 0)
        await leave(nodes)
    }

    /// No member has a majority during the outage. A member that is reached late is excluded, and rejoins.
    @Test("All members continue after an outage of the whole network")
    func allGoOnWhenANetworkThatWasGoneIsBack() async throws {
        let rig = try Rig()
        let nodes = try await rig.found(rejoin: .automatically)
        let ledgers = try await hostLedger(on: nodes)
        #expect(try await ledgers[0].deposit(5, to: "x") == 5)
        let view = nodes[0].membership.view
        for host in 1...3 { try rig.hosts.begin(.cutOff(host)) }
        // Until the devices have given each other up.
        for node in nodes {
            for other in view.members where other.incarnation != node.membership.me.incarnation {
                while (node.membership.inbox.memory(of: other.incarnation) as? any RemoteMemory)?.isOpen == true {
                    try await Task.sleep(for: .milliseconds(10))
                }
            }
        }
        for host in 1...3 { try rig.hosts.end(.cutOff(host)) }
        for node in nodes { _ = try await node.view { $0.number > view.number && $0.members.count == 3 } }
        for ledger in ledgers {
            while (try? await ledger.balance(of: "x")) != 5 { try await Task.sleep(for: .milliseconds(10)) }
        }
        for (place, ledger) in ledgers.enumerated() { #expect(try await ledger.deposit(1, to: "x") == 6 + place) }
        await leave(nodes)
    }

    @Test(
        "Members that have fallen back to TCP return to RDMA when it works again, and no member is excluded or call lost for that"
    )
    func returnToRDMA() async throws {
        let rig = try Rig()
        try rig.hosts.begin(.cutOff(3))
        let nodes = try await rig.found(fabric: .auto(.plaintext))
        let ledgers = try await hostLedger(on: nodes)
        func links() async throws -> [NodeStatus.Link?] { try await nodes[2].status.members.map(\.link) }
        #expect(try await links() == [.tcp, .tcp, nil])
        // The first attempt fails meanwhile, and changes nothing.
        let view = nodes[0].membership.view
        try await Task.sleep(for: .seconds(4))
        #expect(nodes[0].membership.view.number == view.number)
        try rig.hosts.end(.cutOff(3))
        var balance = 0
        var updatesOverRDMA = 0
        while updatesOverRDMA < 10 {
            balance += 1
            #expect(try await ledgers[balance % 3].deposit(1, to: "x") == balance)
            // A long call travels in parts, some of which the switch meets on their way.
            #expect(try await ledgers[2].on(view.members[0]).balance(of: String(repeating: "y", count: 2 << 20)) == 0)
            if try await links() == [.verbs, .verbs, nil] { updatesOverRDMA += 1 }
        }
        #expect(nodes[0].membership.view.members.map(\.incarnation) == view.members.map(\.incarnation))
        await leave(nodes)
    }

    @Test("A cluster whose network begins to drop full packets goes on with smaller packets")
    func mtuShrinks() async throws {
        let rig = try Rig()
        let nodes = try await rig.found(rejoin: .automatically)
        let ledgers = try await hostLedger(on: nodes)
        for host in 1...3 { try rig.hosts.begin(.smallMTU(host, bytes: 1500)) }
        let bytes = [UInt8](repeating: 7, count: 50_000)
        for ledger in ledgers {
            // Calls fail while their node reconnects or rejoins.
            while (try? await ledger.store(bytes)) != bytes.count { try await Task.sleep(for: .milliseconds(10)) }
        }
        let membership = nodes[2].membership
        #expect(Set(membership.view.members.compactMap { membership.rdmaPacketSize(to: $0)?.bytes }) == [1024])
        for host in 1...3 { try rig.hosts.end(.smallMTU(host, bytes: 1500)) }
        await leave(nodes)
    }

    @Test("Joining without an RDMA route fails with the reason")
    func whereNothingLeadsToAPeerJoiningFailsWithTheReason() async throws {
        let rig = try Rig()
        try rig.hosts.begin(.cutOff(2))
        let joining = ["a", "b", "c"].enumerated().map { place, name in
            Task { try await rig.join(name, on: place + 1) }
        }
        let error = await #expect(throws: LockstepError.self) { _ = try await joining[1].value }
        // The route or the probe fails first, depending on whether the kernel still knows the peer's Ethernet address.
        let message = error?.message ?? ""
        #expect(message.contains("RDMA") && message.contains("Check that both hosts reach each other"), "\(message)")
        for task in joining { task.cancel() }
        for task in joining { if let node = try? await task.value { await node.leave() } }
        try rig.hosts.end(.cutOff(2))
    }

    @Test("The error for a missing RDMA device lists the available ports")
    func aDeviceThatIsNotThereIsSaid() async throws {
        let rig = try Rig()
        let configuration = rig.configuration("a", on: 1, fabric: .verbs(device: "nobody", .plaintext))
        let error = await #expect(throws: LockstepError.self) { _ = try await Node.join(configuration) }
        #expect(error?.code == .invalidConfiguration && error?.message.contains("\(rig.hosts.device(of: 1)):1") == true)
    }

    @Test("An empty node with the usual region locks less than 16 MiB")
    func lockedMemory() async throws {
        let rig = try Rig()
        let before = try rig.hosts.lockedBytes
        let nodes = try await rig.found()
        #expect(nodes[0].configuration.regionBytes == 1 << 30)
        #expect(try rig.hosts.lockedBytes - before < 3 * (16 << 20))
        await leave(nodes)
    }

    @Test("A node that may open only one of its host's devices takes that device", .enabled(if: !RDMAHosts.areEmulated))
    func container() throws {
        let rig = try Rig()
        for host in 1...2 { rig.hosts.forbid(host) }
        #expect(try rig.configuration("a", on: 1).chooseRDMAPort()?.port.device == rig.hosts.device(of: 3))
    }

    /// The writes with which pollers announce their sleep are left out, because their number depends on the free cores.
    @Test("An awaited update takes six RDMA writes, also in two groups in turn")
    func anAwaitedUpdateTakesFewWrites() async throws {
        // So that there are few heartbeats meanwhile.
        let rig = try Rig(failureTimeout: .seconds(60))
        let nodes = try await rig.found()
        var ledgers: [Ledger.Handle] = []
        for group in ["one", "other"] as [GroupID] {
            ledgers.append(try await hostEverywhere(group, on: nodes) { Ledger(actorSystem: $0) }[0])
        }
        func writes() throws -> Int {
            try nodes.map { try #require($0.membership.rdmaCounts) }.reduce(0) { $0 + $1.requests - $1.promises }
        }
        for number in 0..<50 { _ = try await ledgers[number % 2].deposit(1, to: "x") }
        let before = try writes()
        let count = 200
        for number in 0..<count { _ = try await ledgers[number % 2].deposit(1, to: "x") }
        // Each member writes once to each other member. The rest is for heartbeats.
        #expect(try writes() - before <= 6 * count + count / 4)
        await leave(nodes)
    }

    @Test(
        "A large value goes from buffer to buffer in few writes, and later values need no registration",
        arguments: [(64 << 20 + 3, 1), (1_000_003, 4)])
    func largeValues(size: Int, count: Int) async throws {
        let rig = try Rig(failureTimeout: .seconds(60))
        let nodes = try await rig.found()
        let handles = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
        func total(_ count: KeyPath<NodeStatus.RDMA, Int>) throws -> Int {
            try nodes.reduce(0) { try $0 + #require($1.membership.rdmaCounts)[keyPath: count] }
        }
        var digests: [UInt64] = []
        for seed in 1...count {
            let bytes = Blob.pattern(size, seed)
            let before = try (writes: total(\.requests) - total(\.promises), bytes: total(\.bytes))
            digests.append(Blob(bytes).digest)
            _ = try await handles[0].read("", handles[0].makeBlob(bytes), keeping: false)
            for handle in handles { #expect(try await handle.all() == digests) }
            #expect(try total(\.requests) - total(\.promises) - before.writes < 400)
            #expect(try total(\.bytes) - before.bytes < 2 * size + size / 20)
            #expect(try total(\.registrations) == 3)
        }
        for handle in handles { #expect(try await handle.wasInPlace() == Array(repeating: true, count: count)) }
        await leave(nodes)
    }

    @Test("Each member sends a durable value at most once, and the value survives a restart", arguments: [8, 20])
    func durableValues(mebibytes: Int) async throws {
        let rig = try Rig(failureTimeout: .seconds(60))
        let folder = try TemporaryFolder()
        func start() async throws -> (nodes: [Node], handles: [Blobs.Handle]) {
            let nodes = try await rig.found { $0.dataDirectory = "\(folder.path)/\($0.name)" }
            let options = GroupOptions(durability: .everyMember)
            return (nodes, try await hostEverywhere("blobs", on: nodes, options: options) { Blobs(actorSystem: $0) })
        }
        let bytes = Blob.pattern(mebibytes << 20, 1)
        let (nodes, handles) = try await start()
        let versions = try await handles[0].versions
        _ = try await handles[0].read("", handles[0].makeBlob(bytes), keeping: true)
        #expect(try await handles[0].versions - versions == (mebibytes + 7) / 8)
        for node in nodes { #expect(try #require(node.membership.rdmaCounts).bytes < bytes.count * 11 / 10) }
        await leave(nodes)
        let restarted = try await start()
        for handle in restarted.handles { #expect(try await handle.keptBlobs().map(\.digest) == [Blob(bytes).digest]) }
        await leave(restarted.nodes)
    }

    @Test(
        "A member that cannot lock its buffers copies large values", .enabled(if: !RDMAHosts.areEmulated),
        arguments: 1...3)
    func largeValuesWithoutLockedMemory(host: Int) async throws {
        let rig = try Rig()
        let nodes = try await rig.found()
        let handles = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
        rig.hosts.changeFaults(of: host) { $0.registration_bytes_max = 1 << 20 }
        let view = nodes[0].membership.view.number
        let bytes = Blob.pattern(5_000_001, host)
        _ = try await handles[0].read("", handles[0].makeBlob(bytes), keeping: false)
        for handle in handles { #expect(try await handle.all() == [Blob(bytes).digest]) }
        #expect(nodes[host - 1].membership.rdmaCounts?.registrations == 0 && nodes[0].membership.view.number == view)
        await leave(nodes)
    }

    @Test("A large state, and a large log, go from buffer to buffer in few writes", arguments: [false, true])
    func largeStates(isDurable: Bool) async throws {
        let rig = try Rig(failureTimeout: .seconds(60))
        let transfer = try await Transfer(in: rig, isDurable: isDurable)
        let locked = try rig.hosts.lockedBytes
        let before = try transfer.sourceCounts
        try await transfer.run()
        let after = try transfer.sourceCounts
        // In messages, the 768 chunks would take about one write each. The view changes take most of these writes.
        #expect(after.requests - after.promises - (before.requests - before.promises) < 384)
        #expect(after.registrations == 1 && transfer.newcomer.membership.rdmaCounts?.registrations == 1)
        while try rig.hosts.lockedBytes > locked { try await Task.sleep(for: .milliseconds(10)) }
        await leave(transfer.nodes)
    }

    @Test(
        "A state travels in messages if its sender or its receiver cannot lock a buffer",
        .enabled(if: !RDMAHosts.areEmulated), arguments: [true, false])
    func statesWithoutLockedMemory(isAtSender: Bool) async throws {
        let rig = try Rig()
        let transfer = try await Transfer(in: rig)
        rig.hosts.changeFaults(of: isAtSender ? transfer.sourceHost : transfer.newcomerHost) {
            $0.registration_bytes_max = 1 << 20
        }
        try await transfer.run()
        await leave(transfer.nodes)
    }

    @Test(
        "A transfer whose connection fails begins again in messages, and the other connections stay",
        .enabled(if: !RDMAHosts.areEmulated), arguments: [false, true])
    func failedWindow(isDurable: Bool) async throws {
        let rig = try Rig()
        let transfer = try await Transfer(in: rig, isDurable: isDurable)
        let source = transfer.source.membership.me.incarnation
        let memory = transfer.newcomer.membership.inbox.memory(of: source)
        rig.hosts.changeFaults(of: transfer.newcomerHost) { $0.write_bytes_max = 1 << 19 }
        try await transfer.run()
        #expect(transfer.newcomer.membership.rdmaCounts?.registrations == 1)
        #expect(transfer.newcomer.membership.inbox.memory(of: source) === memory)
        await leave(transfer.nodes)
    }

    @Test(
        "Devices that refuse a kind of ordering, or grant no inline bytes, form a cluster",
        .enabled(if: !RDMAHosts.areEmulated))
    func pickyDevices() async throws {
        let rig = try Rig()
        rig.hosts.changeFaults(of: 1) { $0.refuses_strict_ordering = true }
        rig.hosts.changeFaults(of: 2) { $0.refuses_relaxed_ordering = true }
        rig.hosts.changeFaults(of: 3) { $0.grants_no_inline_bytes = true }
        let nodes = try await rig.found()
        let handles = try await hostEverywhere("blobs", on: nodes) { Blobs(actorSystem: $0) }
        let bytes = Blob.pattern(1_000_003, 1)
        _ = try await handles[2].read("", handles[2].makeBlob(bytes), keeping: false)
        for handle in handles { #expect(try await handle.all() == [Blob(bytes).digest]) }
        #expect(nodes.map { $0.membership.rdmaCounts?.registrations } == [1, 1, 1])
        await leave(nodes)
    }

    @Test(
        "Updates have the right results although the devices reorder their writes", .enabled(if: !RDMAHosts.areEmulated)
    )
    func reordering() async throws {
        let rig = try Rig()
        let nodes = try await rig.found()
        let ledgers = try await hostLedger(on: nodes)
        let view = nodes[0].membership.view.number
        let reordering = Task {
            // Each round places the writes that were kept back, and keeps the next writes back.
            repeat {
                for host in 1...3 { rig.hosts.changeFaults(of: host) { $0.reorders = true } }
            } while await sleepUnlessCancelled(for: .milliseconds(1))
            for host in 1...3 { rig.hosts.changeFaults(of: host) { $0.reorders = false } }
        }
        for number in 1...150 { #expect(try await ledgers[number % 3].deposit(1, to: "x") == number) }
        reordering.cancel()
        await reordering.value
        #expect(nodes[0].membership.view.number == view)
        await leave(nodes)
    }
}

/// A cluster whose first three nodes have a large state, which a newcomer is about to get.
private struct Transfer {
    static let bytes = 24 << 20

    let nodes: [Node]
    private let folder: TemporaryFolder
    private let options: GroupOptions
    private var digests: [UInt64] = []

    /// The host of the member that the newcomer asks first.
    let sourceHost: Int
    let newcomerHost: Int

    var source: Node { nodes[sourceHost - 1] }
    var newcomer: Node { nodes[3] }

    init(in rig: Rig, isDurable: Bool = false) async throws {
        folder = try TemporaryFolder()
        options = isDurable ? GroupOptions(durability: .everyMember) : GroupOptions()
        let founders = try await rig.found { [path = folder.path] in $0.dataDirectory = "\(path)/\($0.name)" }
        let blobs = try await hostEverywhere("blobs", on: founders, options: options) { Blobs(actorSystem: $0) }[0]
        // These updates fit into the ring, and so lock no buffer.
        for seed in 0..<128 {
            digests.append(try await blobs.read("", Blob(Blob.pattern(Self.bytes / 128, seed)), keeping: true))
        }
        sourceHost = try #require(founders.firstIndex { $0.membership.view.rank == 0 }) + 1
        newcomerHost = sourceHost % 3 + 1
        var configuration = rig.configuration("late", on: newcomerHost)
        configuration.dataDirectory = "\(folder.path)/late"
        nodes = founders + [try await rig.join(configuration)]
    }

    var sourceCounts: NodeStatus.RDMA { get throws { try #require(source.membership.rdmaCounts) } }

    /// Hosts the group on the newcomer, and checks its state.
    func run() async throws {
        let blobs = try await newcomer.host("blobs", options: options) { Blobs(actorSystem: $0) }
        #expect(try await blobs.keptBlobs().map(\.digest) == digests)
    }
}

@Suite(
    "Killed processes in an RDMA cluster", .enabled(if: RDMAHosts.areEmulated), .onOwnThreads, .timeLimit(.minutes(2)))
struct VerbsProcessTests {
    @Test("An RDMA cluster continues after a member's process is killed")
    func clusterContinuesAfterAKill() async throws {
        async let end: Void = expectToBeKilled()
        let rig = try Rig("killed-\(getpid())")
        async let a = rig.join("a", on: 1)
        async let b = rig.join("b", on: 2)
        let nodes = try await [a, b]
        let ledgers = try await hostLedger(on: nodes)
        while try await ledgers[0].balance(of: "c") < 10 { try await Task.yieldUnlessCancelled() }
        let child = try #require(nodes[0].membership.view.members.first { $0.name == "c" })
        #expect(kill(child.processID, SIGKILL) == 0)
        let view = try await nodes[0].view { $0.members.count == 2 }
        #expect(nodes[0].names(in: view) == ["a", "b"])
        let balance = try await ledgers[0].balance(of: "c")
        #expect(try await ledgers[1].deposit(1, to: "c") == balance + 1)
        await end
        await leave(nodes)
    }

    private func expectToBeKilled() async {
        await #expect(processExitsWith: .signal(SIGKILL)) {
            let node = try await Rig("killed-\(getppid())").join("c", on: 3)
            let ledger = try await node.host("ledger") { Ledger(actorSystem: $0) }
            while true { _ = try await ledger.deposit(1, to: "c") }
        }
    }
}
