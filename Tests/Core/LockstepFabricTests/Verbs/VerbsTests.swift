import CLockstep
import CLockstepVerbsStandIn
import Foundation
import LockstepCoreTesting
import Synchronization
import Testing

@testable import LockstepFabric
@testable import LockstepFixtures

@Suite("The verbs fabric", .serialized, .timeLimit(.minutes(2)))
struct VerbsTests {
    @Test("All pushes before a flush are one write, with the values that they were posted with", arguments: [0, 256])
    func oneWrite(inlineBytes: Int) throws {
        var settings = VerbsSettings()
        settings.inlineBytes = inlineBytes
        let link = try LinkedPair(settings)
        for place in 0..<5 {
            link.own.store(1, at: link.offset + place * 64)
            link.first.push(link.offset + place * 64..<link.offset + place * 64 + 8)
            link.own.store(2, at: link.offset + place * 64)
        }
        #expect(link.counts.requests == 0)
        link.first.flush(waking: true)
        #expect(link.counts == VerbsCounts(requests: 1, bytes: VerbsFrame.overhead + 5 * 16))
        while link.arrived.loadAcquiring(link.offset) == 0 { link.second.poll() }
        #expect((0..<5).allSatisfy { link.arrived.loadAcquiring(link.offset + $0 * 64) == 1 })
    }

    @Test(
        "The checksum of a frame is XXH64",
        arguments: [
            (0, 0xEF46_DB37_51D8_E999), (3, 0xDD14_A029_2632_BE9B), (4, 0xCBF5_9C51_16FF_32B4),
            (27, 0xEE77_821E_6EA0_7F8B),
        ] as [(Int, UInt64)])
    func checksum(words: Int, expected: UInt64) {
        #expect(lockstep_xxh64_of_words([UInt8](0...255), words) == expected)
    }

    @Test(
        "A write that later writes overtake is not read before it is whole, and its reader does not sleep through it",
        .enabled(if: !RDMAHosts.areEmulated))
    func reordering() throws {
        let hosts = try RDMAHosts()
        let link = try LinkedPair(choices: VerbsHost.choices(of: hosts))
        let data = link.offset + 64..<link.offset + 2048
        // The rounds fill the ring several times, so that stale frames lie beneath the late words.
        for round in 1...1000 as ClosedRange<UInt64> {
            while !link.second.prepareToPark() { link.first.poll() }
            hosts.changeFaults(of: 2) { $0.reorders = true }
            for offset in stride(from: data.lowerBound, to: data.upperBound, by: 8) {
                link.own.store(round, at: offset)
            }
            link.first.push(data)
            link.first.flush(waking: false)
            link.own.store(round, at: link.offset)
            link.first.push(link.offset..<link.offset + 8)
            link.first.flush(waking: true)
            link.poll()
            try #require(!link.second.prepareToPark() && !link.second.prepareToPark())
            try #require(link.arrived.loadAcquiring(link.offset) == round - 1)
            hosts.changeFaults(of: 2) { $0.reorders = false }
            link.poll()
            try #require(link.arrived.loadAcquiring(link.offset) == round)
            try #require(link.arrived.bytes(data).elementsEqual(link.own.bytes(data)))
        }
    }

    @Test("Two ends that push more than their rings hold, in pieces of any size, get all of it", arguments: 1...4)
    func bothWays(seed: Int) throws {
        var settings = VerbsSettings(givingUpAfter: .seconds(10))
        settings.queueDepth = seed.isMultiple(of: 2) ? 8 : 512
        let link = try LinkedPair(settings, regionSize: 8 << 20)
        var random = SeededRandom(seed: UInt64(seed))
        let range = 1 << 20..<4 << 20
        let ends = [(link.own, link.first, link.arrived), (link.other, link.second, link.memory.peerRegion)]
        for (region, end, _) in ends {
            var rest = range
            while !rest.isEmpty {
                let piece = rest.prefix(8 * random.pick(1...(random.oneIn(10) ? 20_000 : 10)))
                for offset in [piece.lowerBound, piece.upperBound - 8] { region.store(random.next() | 1, at: offset) }
                end.push(piece)
                if random.oneIn(2) { end.flush(waking: random.oneIn(2)) }
                if seed > 2, random.oneIn(50) { link.poll() }
                rest = piece.upperBound..<rest.upperBound
            }
            end.flush(waking: false)
        }
        for (region, _, arrived) in ends {
            while arrived.loadAcquiring(range.upperBound - 8) == 0 { link.poll() }
            #expect(memcmp(arrived.bytes(range).baseAddress!, region.bytes(range).baseAddress!, range.count) == 0)
        }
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
        while link.arrived.loadAcquiring(link.offset) < 1000 { link.poll() }
        #expect((1...link.counts.requests / 2).contains(link.counts.completions))
    }

    @Test("Pushes that find the ring full arrive later, in order, and wake a peer that sleeps between them")
    func backlog() async throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-backlog-\($0)", size: regionSize) }
        let offset = try regions[0].allocate(1024)
        let memories = try VerbsHost.pair(regions[0], regions[1], VerbsSettings(givingUpAfter: .seconds(10)))
        let last: UInt64 = 4000
        let isDone = Flag()
        async let seen: [UInt64] = onThread {
            let fabric = NodeFabric(own: regions[1], me: Peer(1), memories: [Peer(0): memories[0]])
            var seen: [UInt64] = [0]
            while seen.last != last {
                fabric.park(until: nil) { memories[0].peerRegion.loadAcquiring(offset) != seen.last }
                seen.append(memories[0].peerRegion.loadAcquiring(offset))
            }
            isDone.set()
            return seen
        }
        await onThread {
            let fabric = NodeFabric(own: regions[0], me: Peer(0), memories: [Peer(1): memories[1]])
            // The peer gets its echo meanwhile, and goes to sleep.
            let end = ContinuousClock.now + .milliseconds(10)
            while .now < end { fabric.poll() }
            for value in 1...last {
                fabric.region.storeReleasing(value, at: offset)
                fabric.push(offset..<offset + 1024, to: PeerSet([Peer(1)]))
            }
            fabric.notify(PeerSet([Peer(1)]), of: 0) { true }
            while !isDone.isSet {
                fabric.poll()
                usleep(1000)
            }
        }
        let values = await seen
        #expect(values == values.sorted())
    }

    @Test(
        "No thread waits for a peer that takes no writes, and its backlog has a limit",
        arguments: FabricChannel.all(pollers: 1))
    func silentPeer(channel: FabricChannel) throws {
        var settings = VerbsSettings(givingUpAfter: .seconds(3600))
        settings.backlogBytesMax = 2 << 20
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
        for _ in 0..<settings.backlogBytesMax / 1024 { link.first.push(link.offset..<link.offset + 1024) }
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

    @Test("A connection locks only its rings, whatever is pushed, and its end unlocks them")
    func lockedMemory() throws {
        let hosts = try RDMAHosts()
        let before = try hosts.lockedBytes
        do {
            let link = try LinkedPair(choices: VerbsHost.choices(of: hosts), regionSize: 1 << 30)
            let connected = try hosts.lockedBytes
            // In the rig, the queues are locked too.
            #expect((0..<1 << 20).contains(connected - before - 2 * VerbsMemory.lockedBytes(pollers: 1)))
            link.first.push(900 << 20..<901 << 20)
            link.send(1)
            #expect(try hosts.lockedBytes == connected)
        }
        while try hosts.lockedBytes != before { usleep(1000) }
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

    @Test("A block arrives in the peer's buffer, and the receive requests of a broken link count as no blocks")
    func blocks() throws {
        let link = try LinkedPair()
        let channels = try [link.first, link.second].map { try #require($0.blocks) }
        let buffers = try (0..<2).map { try SharedMemoryBlock(name: "verbs-block-\($0)", size: 1 << 20) }
        let pins = try zip(channels, buffers).map { try #require($0.pinner.pin($1)) }
        let bytes = buffers.map { $0.bytesToWrite(3..<500_000) }
        bytes[0].initializeMemory(as: UInt8.self, repeating: 7)
        channels[1].exposures = [BlockExposure(message: 1, view: 1, owner: pins[1])]
        #expect(channels[0].write(.init(bytes[0]), of: pins[0], to: pins[1].target(of: .init(bytes[1]))))
        while channels[1].arrived == 0 { link.poll() }
        #expect(memcmp(bytes[0].baseAddress!, bytes[1].baseAddress!, bytes[0].count) == 0)
        link.secondMemory.fence()
        for _ in 0..<20 {
            usleep(1000)
            link.second.poll()
        }
        #expect(channels[1].arrived == 1)
    }

    @Test("A buffer is not pinned if the rings of a returning peer would then find no locked memory")
    func ringReserve() throws {
        var settings = VerbsSettings()
        settings.ringReserveBytes = 1 << 60
        let failures = Mutex(0)
        let link = try LinkedPair(settings) { if case .pinFailure = $0 { failures.withLock { $0 += 1 } } }
        for _ in 0..<2 {
            #expect(try link.memory.port.pin(SharedMemoryBlock(name: "verbs-reserve", size: 4096)) == nil)
        }
        #expect(failures.withLock { $0 } == 1 && link.memory.port.counters.bufferBytes.load(ordering: .relaxed) == 0)
    }

    @Test("A stream that holds no message is refused")
    func nonsense() throws {
        let link = try LinkedPair()
        let stream = VerbsStream(link.memory.messageNumber, of: link.memory)
        stream.write(.max)
        stream.flush(waking: true)
        let messages = VerbsMessages(link.secondMemory)
        #expect(throws: FabricError.self) { while try messages.receive().isEmpty {} }
    }

    @Test("A push beyond the peer region breaks the link")
    func beyondTheRegion() throws {
        let link = try LinkedPair()
        let stream = VerbsStream(FabricChannel.polling.number, of: link.memory)
        stream.write(UInt64(regionSize / 8) << 24 | 1)
        stream.flush()
        while link.secondMemory.isOpen { link.second.poll() }
    }

    @Test("The last messages of a node that leaves arrive, although they are more than the ring holds")
    func drain() throws {
        let link = try LinkedPair(VerbsSettings(givingUpAfter: .seconds(10)))
        let ends = [VerbsMessages(link.memory), VerbsMessages(link.secondMemory)]
        for _ in 0..<10 { ends[0].send([UInt8](repeating: 1, count: 60_000)) }
        ends[0].flush()
        var count = 0
        while count < 8 { count += try ends[1].receive().count }
        ends[1].flush()
        // Only the drain reads the acknowledgement.
        while ends[0].waitingBytes > 0 { ends[0].drain() }
        while count < 10 { count += try ends[1].receive().count }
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

    @Test("A child process gets no copy of the locked rings")
    func fork() throws {
        let link = try LinkedPair()
        let start = String(UInt(bitPattern: link.memory.inboxes.region.base), radix: 16)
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

    @Test("Only its peer writes an inbox, even if others know its key")
    func foreignKey() throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-key-\($0)", size: regionSize) }
        let ports = try [VerbsHost.open(0, regions[0]), VerbsHost.open(1, regions[1])]
        // Two connections between the same hosts, as if they were of two peers.
        let here = try (0..<2).map { _ in try VerbsMemory(on: ports[0], size: regionSize) }
        let there = try (0..<2).map { _ in try VerbsMemory(on: ports[1], size: regionSize) }
        var stolen = here[1].endpoint
        stolen.inboxes = here[0].endpoint.inboxes
        try there[1].connect(to: stolen)
        try here[1].connect(to: there[1].endpoint)
        let link = there[1].open(.polling, from: regions[1])
        regions[1].region.store(1, at: SharedMemoryRegion.firstAllocation)
        link.push(SharedMemoryRegion.firstAllocation..<SharedMemoryRegion.firstAllocation + 8)
        link.flush(waking: false)
        // It parks alone when the device has refused it.
        let inbox = here[0].inboxes.region.peerRegion
        while !link.prepareToPark(), inbox.loadAcquiring(0) == 0 {}
        #expect(inbox.loadAcquiring(0) == 0)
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
    case device, port, completions, room, endpoint, path

    /// The imitated devices resolve no route.
    static var allCases: [Self] {
        [.device, .port, .completions, .room, .endpoint] + (RDMAHosts.areEmulated ? [.path] : [])
    }

    func provoke(on hosts: RDMAHosts) throws {
        let regions = try (0..<2).map { try SharedMemoryRegion(name: "verbs-fail-\($0)", size: regionSize) }
        var settings = VerbsSettings()
        var choices = try VerbsHost.choices(of: hosts)
        switch self {
        case .device: choices = try VerbsHost.choices(of: hosts) { $0.device = "nobody" }
        case .port: choices = try VerbsHost.choices(of: hosts) { $0.number = 9 }
        case .completions: settings.queueDepth = 1 << 30
        case .room, .endpoint, .path: break
        }
        let port = try VerbsHost.open(0, regions[0], settings, choices)
        let memory = try VerbsMemory(on: port, size: self == .room ? 1 << 60 : regionSize)
        var other = try VerbsMemory(on: VerbsHost.open(1, regions[1], settings, choices), size: regionSize).endpoint
        if self == .endpoint { other.senders.removeLast() }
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
    /// The first node's memory, as the second node sees it.
    let secondMemory: VerbsMemory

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
        secondMemory = memories[0]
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
