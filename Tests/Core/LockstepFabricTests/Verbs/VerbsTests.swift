import CLockstep
import Foundation
import Synchronization
import Testing

@testable import LockstepFabric
@testable import LockstepFixtures

@Suite("The verbs fabric", .serialized, .timeLimit(.minutes(2)))
struct VerbsTests {
    @Test("A push too large to go inline is staged with its posted values", arguments: [0, 64])
    func staging(inlineBytes: Int) throws {
        var settings = VerbsSettings()
        settings.inlineBytes = inlineBytes
        let link = try LinkedPair(settings)
        link.own.store(1, at: link.offset)
        link.first.push(link.offset..<link.offset + 72)
        link.own.store(2, at: link.offset)
        link.first.push(link.offset + 128..<link.offset + 136)
        link.first.flush(waking: false)
        link.own.store(1, at: link.offset + 136)
        link.first.push(link.offset + 136..<link.offset + 144)
        link.first.flush(waking: false)
        while link.arrived.loadAcquiring(link.offset + 136) == 0 {}
        #expect(link.arrived.loadAcquiring(link.offset) == 1)
        #expect(link.counts.staged == (inlineBytes == 0 ? 3 : 1))
    }

    @Test("All pushes before a flush share one device doorbell")
    func doorbells() throws {
        let link = try LinkedPair()
        for place in 0..<5 { link.first.push(link.offset + place * 64..<link.offset + place * 64 + 8) }
        #expect(link.counts.requests == 0)
        link.first.flush(waking: true)
        #expect(link.counts == VerbsCounts(requests: 5, doorbells: 1))
    }

    @Test("A full send queue is freed by completions, which only some requests generate")
    func fullQueue() throws {
        var settings = VerbsSettings()
        settings.queueDepth = 8
        let link = try LinkedPair(settings)
        for value in 1...1000 as ClosedRange<UInt64> {
            link.own.store(value, at: link.offset)
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: false)
        }
        while link.arrived.loadAcquiring(link.offset) < 1000 { link.first.poll() }
        #expect(link.counts.requests == 1000)
        #expect((492...500).contains(link.counts.completions))
    }

    @Test(
        "Pushes that find the send queue full arrive later, in order, and wake a parked peer",
        arguments: FabricChannel.all(pollers: 1))
    func backlog(channel: FabricChannel) throws {
        var settings = VerbsSettings()
        settings.queueDepth = 8
        let link = try LinkedPair(settings, channel: channel)
        while !link.second.prepareToPark() { link.first.poll() }
        for value in 1...1000 as ClosedRange<UInt64> {
            link.own.store(value, at: link.offset)
            link.first.push(link.offset..<link.offset + 8)
        }
        link.first.flush(waking: true)
        var values = [0 as UInt64]
        while values.last != 1000 {
            _ = link.first.prepareToPark()
            values.append(link.arrived.loadAcquiring(link.offset))
        }
        #expect(values == values.sorted())
        #expect(link.counts.wakes == 1)
    }

    @Test("Ring bytes that find the send queue full arrive before their counter")
    func longBacklog() throws {
        var settings = VerbsSettings()
        settings.queueDepth = 8
        let link = try LinkedPair(settings)
        for _ in 0..<1000 { link.first.push(link.offset..<link.offset + 8) }
        link.own.store(7, at: link.offset + 1016)
        link.first.push(link.offset + 8..<link.offset + 1024)
        link.own.store(1, at: link.offset)
        link.first.push(link.offset..<link.offset + 8)
        link.first.flush(waking: false)
        while link.arrived.loadAcquiring(link.offset) == 0 { link.first.poll() }
        #expect(link.arrived.loadAcquiring(link.offset + 1016) == 7)
    }

    @Test(
        "No thread waits for a peer that takes no writes, and its backlog has a limit",
        arguments: FabricChannel.all(pollers: 1))
    func silentPeer(channel: FabricChannel) throws {
        var settings = VerbsSettings(givingUpAfter: .seconds(3600))
        settings.backlogMax = 5000
        let link = try LinkedPair(settings, channel: channel)
        link.second.close()
        for size in [8, 1024] {
            for _ in 0..<1000 {
                link.first.push(link.offset..<link.offset + size)
                link.first.flush(waking: false)
            }
        }
        // The pushes have returned while the device is still trying.
        #expect(link.memory.isOpen && !link.first.prepareToPark())
        for _ in 0..<settings.backlogMax { link.first.push(link.offset..<link.offset + 8) }
        #expect(!link.memory.isOpen)
    }

    @Test("A probe tells a path that drops full packets from a healthy path", arguments: [1500, 4200])
    func probe(mtu: Int) throws {
        let hosts = try RDMAHosts()
        try hosts.begin(.smallMTU(2, bytes: mtu))
        defer { #expect(throws: Never.self) { try hosts.end(.smallMTU(2, bytes: mtu)) } }
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-probe-\($0)", size: regionSize) }
        let memories = try VerbsHost.pair(
            regions[0], regions[1], VerbsSettings(givingUpAfter: .seconds(3)), VerbsHost.choices(of: hosts))
        defer { withExtendedLifetime(memories) {} }
        var probe = try VerbsProbe(memories[1])
        var outcome = VerbsProbe.Outcome.pending
        while outcome == .pending { outcome = try probe.check() }
        #expect(outcome == (mtu == 1500 ? .fullPacketsLost : .arrived))
    }

    @Test("Only the extents in use are locked, a push may cross them, and the end of a connection unlocks them")
    func extents() throws {
        let hosts = try RDMAHosts()
        let before = try hosts.lockedBytes
        do {
            let link = try LinkedPair(choices: VerbsHost.choices(of: hosts), regionSize: 1 << 30)
            #expect(try hosts.lockedBytes - before < 4 * Extent.size)
            let connected = try hosts.lockedBytes
            let range = 300 * Extent.size - 1000..<300 * Extent.size + 1000
            link.own.bytes(range).initializeMemory(as: UInt8.self, repeating: 7)
            link.first.push(range)
            link.send(1)
            #expect(link.arrived.bytes(range).allSatisfy { $0 == 7 })
            // Each end has locked two more extents.
            #expect(try hosts.lockedBytes - connected == 4 * Extent.size)
        }
        while try hosts.lockedBytes > before { usleep(1000) }
    }

    @Test("Two peers that both wait for a new extent answer each other, although their queues are full")
    func mutualRequests() throws {
        var settings = VerbsSettings()
        settings.queueDepth = 8
        let link = try LinkedPair(settings, regionSize: 8 * Extent.size)
        link.own.store(1, at: 7 * Extent.size)
        link.other.store(1, at: 7 * Extent.size)
        for end in [link.first, link.second] {
            for extent in 0..<8 {
                for _ in 0..<20 { end.push(extent * Extent.size..<extent * Extent.size + 8) }
            }
            end.flush(waking: false)
        }
        while [link.arrived, link.memory.peerRegion].contains(where: { $0.loadAcquiring(7 * Extent.size) == 0 }) {
            link.poll()
        }
    }

    @Test("A parked peer is woken to pin an extent")
    func requestWakes() async throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-request-\($0)", size: 4 * Extent.size) }
        let memories = try VerbsHost.pair(regions[0], regions[1])
        let offsets = (1..<4).map { $0 * Extent.size }
        let isDone = Flag()
        async let sleeping: Void = onThread {
            let fabric = NodeFabric(own: regions[1], me: Peer(1), memories: [Peer(0): memories[0]])
            func hasAll() -> Bool { offsets.allSatisfy { memories[0].peerRegion.loadAcquiring($0) == 1 } }
            while !hasAll() { fabric.park(until: nil, unless: hasAll) }
            isDone.set()
        }
        await onThread {
            let fabric = NodeFabric(own: regions[0], me: Peer(0), memories: [Peer(1): memories[1]])
            func poll(for duration: Duration) {
                let end = ContinuousClock.now + duration
                while .now < end { fabric.poll() }
            }
            for offset in offsets {
                // The peer gets its echo meanwhile, and goes to sleep.
                poll(for: .milliseconds(10))
                fabric.region.storeReleasing(1, at: offset)
                fabric.push(offset..<offset + 8, to: PeerSet([Peer(1)]))
                fabric.notify(PeerSet([Peer(1)]), of: 0) { true }
            }
            while !isDone.isSet { poll(for: .milliseconds(1)) }
        }
        await sleeping
    }

    @Test("A peer that is busy while this node parks and pushes many times keeps its link")
    func busyPeer() throws {
        let link = try LinkedPair()
        for value in 1...100 as ClosedRange<UInt64> {
            _ = link.first.prepareToPark()
            link.own.store(value, at: link.offset)
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: true)
            usleep(1000)
        }
        while link.memory.isOpen, link.arrived.loadAcquiring(link.offset) < 100 {
            _ = link.second.prepareToPark()
            link.poll()
        }
        #expect(link.memory.isOpen)
    }

    @Test("Messages of any length arrive in order in both directions, also after a receiver has paused")
    func messages() throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-messages-\($0)", size: regionSize) }
        let ends = try VerbsHost.pair(regions[0], regions[1], VerbsSettings(givingUpAfter: .seconds(10))).map {
            VerbsMessages($0)
        }
        // The short messages are more than the receive requests, and the long messages more than the ring holds.
        let counts = Array(0..<600) + (0..<30).map { 65_536 - $0 }
        let sent = counts.map { [UInt8](repeating: UInt8(truncatingIfNeeded: $0), count: $0) }
        for end in ends {
            for bytes in sent {
                end.send(bytes)
                end.flush()
            }
            #expect(end.waitingBytes > 0)
        }
        var received: [[[UInt8]]] = [[], []]
        while received.contains(where: { $0.count < sent.count }) {
            for (place, end) in ends.enumerated() {
                received[place] += try end.receive()
                end.flush()
            }
        }
        #expect(received.allSatisfy { $0 == sent })
    }

    @Test(
        "A ring that holds no message is refused",
        arguments: [(UInt64.max, 16), (100, 16), (0, 1 << 40)] as [(UInt64, UInt64)])
    func nonsense(length: UInt64, written: UInt64) throws {
        let link = try LinkedPair()
        link.memory.memory.region.store(length, at: link.memory.inboxOffset)
        link.memory.memory.region.store(written, at: VerbsWords(ofMessagesBehind: regionSize).written)
        #expect(throws: FabricError.self) { try VerbsMessages(link.memory).receive() }
    }

    @Test("A write that fails is reported with its status and the vendor's code")
    func failedWrite() throws {
        let reasons = Mutex<[String]>([])
        let link = try LinkedPair { report in
            if case .brokenLink(let reason) = report { reasons.withLock { $0.append(reason) } }
        }
        link.second.close()
        link.first.push(link.offset..<link.offset + 8)
        link.first.flush(waking: false)
        while link.memory.isOpen { _ = link.first.prepareToPark() }
        #expect(reasons.withLock { $0.count == 1 && $0[0].contains("retry counter exceeded, vendor's code 0x") })
    }

    @Test("A child process gets no copy of a peer region")
    func fork() throws {
        let link = try LinkedPair()
        let start = String(UInt(bitPattern: link.memory.memory.region.base), radix: 16)
        let areas = try OwnProcess.lines(of: "smaps")
        // The kernel may have merged the area with the one before it.
        let head = try #require(
            areas.lastIndex { line in
                let address = line.prefix { $0.isHexDigit }
                return line.dropFirst(address.count).first == "-"
                    && (address.count, address) <= (start.count, start[...])
            })
        #expect(areas[head...].first { $0.hasPrefix("VmFlags") }?.contains(" dc") == true)
    }

    @Test(
        "An address that moves to another index closes its connections only, and new connections follow it",
        .enabled(if: RDMAHosts.areEmulated))
    func movedAddress() throws {
        try RDMAHosts.run("ip address add 10.78.0.1/32 dev h1")
        defer { #expect(throws: Never.self) { try RDMAHosts.run("ip address flush dev h1 to 10.78.0.0/24") } }
        func choice() throws -> RDMAChoice { try RDMAChoice(among: RDMAPort.all(), reachedAt: "10.78.0.1") }
        while try choice().address.text != "10.78.0.1" { usleep(1000) }
        let region = try SharedMemoryRegion(name: "verbs-moved", size: regionSize)
        let port = try VerbsHost.open(0, region, VerbsSettings(), [choice()])
        let memory = try VerbsMemory(on: port, size: regionSize)
        let bystander = try VerbsMemory(on: VerbsHost.open(0, region), size: regionSize)
        try RDMAHosts.run("ip address del 10.78.0.1/32 dev h1")
        while memory.isOpen { usleep(1000) }
        try RDMAHosts.run("ip address add 10.78.0.2/32 dev h1 && ip address add 10.78.0.1/32 dev h1")
        while try choice().address.text != "10.78.0.1" { usleep(1000) }
        let moved = try VerbsMemory(on: port, size: regionSize).source.choice.address
        #expect(moved.text == "10.78.0.1" && moved.index != port.choice.address.index)
        #expect(bystander.isOpen)
    }

    @Test("An overrun closes the connections of one peer, and a failed device closes all")
    func failureEvents() throws {
        let port = try VerbsHost.open(0, SharedMemoryRegion(name: "verbs-events", size: regionSize))
        let memories = try (0..<2).map { _ in try VerbsMemory(on: port, size: regionSize) }
        var event = lockstep_verbs_event()
        event.kind = LOCKSTEP_VERBS_EVENT_QUEUE_FAILED
        event.queue = UInt(bitPattern: memories[0].connections[1].sender.completions.pointer)
        #expect(port.monitor.handle(event))
        #expect(memories.map(\.isOpen) == [false, true])
        event.kind = LOCKSTEP_VERBS_EVENT_DEVICE_FAILED
        #expect(port.monitor.handle(event))
        #expect(!memories[1].isOpen && port.monitor.hasDeviceFailed)
    }

    @Test(
        "Ring bytes are sent in one request, and membership rows are copied in parts",
        arguments: FabricChannel.all(pollers: 1))
    func longPushes(channel: FabricChannel) throws {
        let link = try LinkedPair(channel: channel)
        let range = link.offset..<link.offset + 1000
        for place in stride(from: range.lowerBound, to: range.upperBound, by: 8) {
            link.own.store(UInt64(place), at: place)
        }
        link.first.push(range)
        link.first.flush(waking: false)
        while link.arrived.loadAcquiring(range.upperBound - 8) == 0 {}
        #expect(link.arrived.bytes(range).elementsEqual(link.own.bytes(range)))
        #expect(link.counts.requests == (channel == .polling ? 1 : 4))
    }

    @Test("A peer that is awake gets no wake-up")
    func awake() throws {
        let link = try LinkedPair()
        for value in 1...100 as ClosedRange<UInt64> {
            link.own.store(value, at: link.offset)
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: true)
        }
        while link.arrived.loadAcquiring(link.offset) < 100 { link.second.poll() }
        #expect(link.counts.wakes == 0)
    }

    @Test("A parked peer is woken once")
    func woken() throws {
        let link = try LinkedPair()
        while !link.second.prepareToPark() { link.first.poll() }
        for _ in 0..<3 {
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: true)
        }
        #expect(link.counts.wakes == 1)
        while link.second.prepareToPark() {}
        while !link.second.prepareToPark() { link.first.poll() }
        link.first.push(link.offset..<link.offset + 8)
        link.first.flush(waking: true)
        #expect(link.counts.wakes == 2)
    }

    @Test("A closed peer blocks neither parking nor pushing")
    func deadPeer() throws {
        let link = try LinkedPair()
        link.second.close()
        while !link.first.prepareToPark() {}
        for _ in 0..<1000 {
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: true)
        }
    }

    @Test("Only its owner writes a peer region, even if others know its key")
    func foreignKey() throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-key-\($0)", size: regionSize) }
        let ports = try [VerbsHost.open(0, regions[0]), VerbsHost.open(1, regions[1])]
        // Two connections between the same hosts, as if they were of two peers.
        let here = try (0..<2).map { _ in try VerbsMemory(on: ports[0], size: regionSize) }
        let there = try (0..<2).map { _ in try VerbsMemory(on: ports[1], size: regionSize) }
        var stolen = here[1].endpoint
        stolen.peerRegionAddress = here[0].endpoint.peerRegionAddress
        stolen.peerRegionKey = here[0].endpoint.peerRegionKey
        stolen.firstExtentKey = here[0].endpoint.firstExtentKey
        try there[1].connect(to: stolen)
        try here[1].connect(to: there[1].endpoint)
        let link = there[1].open(.polling, from: regions[1])
        regions[1].region.store(1, at: SharedMemoryRegion.firstAllocation)
        link.push(SharedMemoryRegion.firstAllocation..<SharedMemoryRegion.firstAllocation + 8)
        link.flush(waking: false)
        // It parks alone when the device has refused it.
        while !link.prepareToPark(), here[0].peerRegion.loadAcquiring(SharedMemoryRegion.firstAllocation) == 0 {}
        #expect(here[0].peerRegion.loadAcquiring(SharedMemoryRegion.firstAllocation) == 0)
    }

    @Test("RDMA writes reach a peer over IPv6", .enabled(if: RDMAHosts.areEmulated))
    func overIPv6() throws {
        let link = try LinkedPair(choices: VerbsHost.choices { $0.addresses.removeAll(where: \.isIPv4) })
        link.send(1)
    }

    @Test("A failed setup releases all device resources", arguments: SetupFailure.allCases)
    func nothingLeaks(failure: SetupFailure) throws {
        let hosts = try RDMAHosts()
        let before = try hosts.resources
        #expect(throws: FabricError.self) { try failure.provoke(on: hosts) }
        // The monitor's thread may still be about to end.
        while try hosts.resources != before { usleep(1000) }
    }
}

/// The setup steps that may fail, in order.
enum SetupFailure: CaseIterable {
    case device, port, completions, room, region, path

    /// The imitated devices resolve no route.
    static var allCases: [Self] {
        [.device, .port, .completions, .room, .region] + (RDMAHosts.areEmulated ? [.path] : [])
    }

    func provoke(on hosts: RDMAHosts) throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-fail-\($0)", size: regionSize) }
        var settings = VerbsSettings()
        var choices = try VerbsHost.choices(of: hosts)
        switch self {
        case .device: choices = try VerbsHost.choices(of: hosts) { $0.device = "nobody" }
        case .port: choices = try VerbsHost.choices(of: hosts) { $0.number = 9 }
        case .completions: settings.queueDepth = 1 << 30
        case .room, .region, .path: break
        }
        let port = try VerbsHost.open(0, regions[0], settings, choices)
        let memory = try VerbsMemory(on: port, size: self == .room ? 1 << 60 : regionSize)
        var other = try VerbsMemory(on: VerbsHost.open(1, regions[1], settings, choices), size: regionSize).endpoint
        if self == .region { other.peerRegionSize += 8 }
        // An address that no route leads to.
        if self == .path { other.gid = [UInt8](repeating: 0, count: 10) + [0xFF, 0xFF, 203, 0, 113, 1] }
        try memory.connect(to: other)
    }
}

/// The two ends of one channel between two hosts.
private struct LinkedPair {
    let own, other: Region
    let offset: Int
    let arrived: PeerRegion
    let first, second: any RemoteLink
    /// The second node's memory, as the first node sees it.
    let memory: VerbsMemory

    init(
        _ settings: VerbsSettings = VerbsSettings(), channel: FabricChannel = .polling, choices: [RDMAChoice]? = nil,
        regionSize: Int = regionSize, report: @escaping @Sendable (VerbsMonitor.Report) -> Void = { _ in }
    ) throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-\($0)", size: regionSize) }
        offset = try regions[0].allocate(2048)
        let memories = try VerbsHost.pair(regions[0], regions[1], settings, choices, report: report)
        own = regions[0].region
        other = regions[1].region
        arrived = memories[0].peerRegion
        memory = memories[1]
        first = memories[1].open(channel, from: regions[0])
        second = memories[0].open(channel, from: regions[1])
    }

    /// The counts of the first node's RDMA operations.
    var counts: VerbsCounts { memory.port.counts }

    func poll() {
        first.poll()
        second.poll()
    }

    /// Pushes a word that no test uses otherwise, and waits until it has arrived.
    func send(_ value: UInt64) {
        let flag = offset + 2040
        own.store(value, at: flag)
        first.push(flag..<flag + 8)
        first.flush(waking: false)
        while arrived.loadAcquiring(flag) != value { poll() }
    }
}
