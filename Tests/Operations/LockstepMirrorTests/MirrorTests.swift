import Lockstep
import LockstepLog
import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepMirror

@Suite("A mirror in another region", .timeLimit(.minutes(2)))
struct MirrorTests {
    @Test("A planned promotion under load loses nothing, and the old region can take over again")
    func plannedPromotion() async throws {
        try await Regions.with { regions in
            try await regions.startWitness()
            var answered = 0
            for (mirror, others) in [("west", "east"), ("east", "west")] {
                try await regions.start(mirror == "west" ? "first" : others, "\(others)-b", "\(others)-c")
                let journal = try await regions.hostJournal()
                #expect(try await journal.length() >= answered)
                regions.startMirror(mirror)
                let writer = Task {
                    var count = try await journal.add([])
                    while let next = try? await journal.within(.seconds(3)).add([1]) { count = next }
                    return count
                }
                try await regions.awaitMirror()
                #expect(try await regions.promote(mirror, acceptingLoss: false).node == "a")
                answered = try await writer.value
                try await regions.running?.value
                for node in regions.nodes { #expect(await refusal { try await node.run() }.contains("was promoted")) }
                await regions.stopNodes()
            }
            #expect(await refusal { try await regions.start("first") }.contains("was promoted"))
            #expect(await refusal { try await regions.promote("east", acceptingLoss: true) }.contains("is no mirror"))
            try await regions.start("east", "new-b", "new-c")
            #expect(try await regions.hostJournal().length() >= answered)
        }
    }

    @Test("A node that joins just after the other members have agreed to end answers no update")
    func joinAfterPromotion() async throws {
        try await Regions.with { regions in
            try await regions.start("a", "b", "c")
            let first = try await regions.hostJournal()
            try await first.add([])
            regions.startMirror()
            try await regions.awaitMirror()
            await regions.stopMirror()
            await regions.nodes[2].leave()
            try await first.add([])
            // The members stay for some seconds while the follower keeps its connections.
            let kept = try await runBlocking(named: "promotion") {
                [mirror = regions.mirror(), path = regions.path("mirror")] isCancelled in
                let (follower, finder) = try mirror.makeFollower(MirrorDirectory(at: path, cluster: nil), scrubs: false)
                follower.phase = .pausing
                while follower.finalReading == nil, !isCancelled() { try follower.turn(clock: now) }
                let hasEnded = try follower.finalReading.map { try follower.supersede(after: $0, clock: now) } == true
                nonisolated(unsafe) let objects = (follower, finder)
                return { @Sendable in withExtendedLifetime(objects) { hasEnded } }
            }
            var configuration = regions.nodes[2].configuration
            configuration.joinTimeout = .seconds(3)
            configuration.leaveTimeout = .seconds(1)
            let late = try? await Node.join(configuration)
            let journal = try? await late?.host("journal", options: regions.options) { Journal(actorSystem: $0) }
            #expect((try? await journal?.within(.seconds(6)).add([])) == nil)
            #expect(kept())
            await late?.leave()
        }
    }

    @Test("A forced promotion has no half of a transfer between shards, and the witness ends the old region first")
    func forcedPromotion() async throws {
        try await Regions.with { regions in
            try await regions.startWitness()
            try await regions.start("a", "b", "c")
            let accounts = try await regions.hostAccounts()
            regions.startMirror()
            try await accounts.transfer(1000, from: 100, to: 101)
            let writers = (0..<8).map { _ in
                Task {
                    while true { try await accounts.transfer(1, from: .random(in: 0..<20), to: .random(in: 0..<20)) }
                }
            }
            try await regions.awaitMirror()
            await regions.stopMirror()
            try await accounts.transfer(5, from: 100, to: 101)
            try await regions.promote(acceptingLoss: true)
            for node in regions.nodes { #expect(await node.report().notReady != nil) }
            for writer in writers { writer.cancel() }
            await regions.stopNodes()
            #expect(await refusal { try await regions.start("a") }.contains("was promoted"))
            try await regions.start("mirror", "new-b", "new-c")
            let promoted = try await regions.hostAccounts()
            #expect(try await promoted.balances(of: Array(0..<20)).reduce(0, +) == 0)
            #expect(try await promoted.balances(of: [100, 101]) == [-1000, 1000])
        }
    }

    @Test("Without a witness the cluster stops with its mirror, and goes on with it")
    func stopWithMirror() async throws {
        try await Regions.with { regions in
            regions.policy = .stopWithMirror
            regions.startMirror()
            try await regions.start("a")
            let journal = try await regions.hostJournal()
            #expect(try await journal.add([]) == 1)
            await regions.stopMirror()
            try await eventually { try await regions.nodes[0].status.mirror?.refusal != nil }
            #expect(await refusal { try await journal.add([]) }.contains("no lease"))
            #expect(await refusal { _ = try await journal.length() }.contains("no lease"))
            regions.startMirror()
            try await eventually { try await regions.nodes[0].status.mirror?.refusal == nil }
            #expect(try await journal.add([]) == 2)
        }
    }

    @Test("A node does not obey a new fence before its mirror has heard of it")
    func changedFence() async throws {
        try await Regions.with { regions in
            regions.policy = .stopWithMirror
            regions.startMirror()
            try await regions.start("a")
            try await regions.hostJournal().add([])
            await regions.stopMirror()
            await regions.stopNodes()
            regions.policy = .noFence
            try await regions.start("a")
            let journal = try await regions.hostJournal()
            #expect(await refusal { _ = try await journal.within(.seconds(1)).length() } != "")
            regions.startMirror()
            #expect(try await journal.length() == 1)
        }
    }

    @Test("Prepared nodes wait for the promoted node if that fails during its first start")
    func promotedNodeFails() async throws {
        try await Regions.with { regions in
            try await regions.start("old")
            try await regions.hostJournal().add([])
            regions.startMirror()
            try await regions.awaitMirror()
            try await regions.promote(acceptingLoss: false)
            await regions.stopNodes()
            for node in ["b", "c"] {
                try LogStore.prepare(LocalDisk(regions.path(node)), for: node, awaiting: regions.manifest())
            }
            try await regions.start("mirror", "b", "c")
            await regions.nodes[0].leave()
            let journals = try await hostEverywhere("journal", on: Array(regions.nodes[1...]), options: regions.options)
            { Journal(actorSystem: $0) }
            #expect(await refusal { try await journals[0].within(.seconds(1)).add([]) } != "")
            await regions.stopNodes()
            try await regions.start("mirror", "b", "c")
            #expect(try await regions.hostJournal().length() == 1)
        }
    }

    @Test("A new group that not all members host yet does not hold the mirror back")
    func newGroup() async throws {
        try await Regions.with { regions in
            try await regions.start("a", "b")
            _ = try await regions.nodes[0].host("new", options: regions.options) { Journal(actorSystem: $0) }
            try await regions.hostJournal().add([])
            regions.startMirror()
            try await regions.awaitMirror()
        }
    }

    @Test("A mirror fetches a group again whose file is damaged")
    func damage() async throws {
        try await Regions.with { regions in
            try await regions.start("a")
            try await regions.hostJournal().add([])
            regions.startMirror()
            try await regions.awaitMirror()
            await regions.stopMirror()
            let file = try #require(try regions.manifest().groups["journal"]?.snapshots.first?.top.file)
            try LocalDisk(regions.path("mirror")).remove(file)
            #expect(await refusal { try await regions.promote(acceptingLoss: false) }.contains("cannot be read"))
            regions.startMirror()
            try await eventually { (try? regions.manifest())?.groups["journal"]?.files.contains(file) == false }
            try await regions.promote(acceptingLoss: false)
        }
    }

    @Test("A mirror comes back from a snapshot when the log is gone, frees its own log, and forgets deleted groups")
    func longOutage() async throws {
        try await Regions.with { regions in
            regions.options.snapshots.retention = .snapshots(1)
            try await regions.start("a", "b")
            let journals = try await hostEverywhere("journal", on: regions.nodes, options: regions.options) {
                Journal(actorSystem: $0)
            }
            try await regions.hostJournal("other").add([])
            regions.startMirror()
            try await regions.awaitMirror()
            await regions.stopMirror()
            func write() async throws {
                for _ in 0..<30 { try await journals[0].add(Array(repeating: 1, count: 100_000)) }
                for journal in journals { _ = try await journal.group.takeSnapshot() }
            }
            try await write()
            try await regions.nodes[0].delete("other")
            regions.startMirror()
            try await regions.awaitMirror()
            try await write()
            try await eventually {
                (try? regions.manifest())?.groups["journal"]?.snapshots.first?.position.version == 60
            }
            try await regions.promote(acceptingLoss: false)
            #expect(try Array(regions.manifest().groups.keys) == ["journal"])
            await regions.stopNodes()
            try await regions.start("mirror", "new-b")
            #expect(try await regions.hostJournal().length() == 60)
        }
    }

    @Test("A mirror follows through the loss of its source, and through a restart of all nodes")
    func failover() async throws {
        try await Regions.with { regions in
            regions.startMirror()
            for expected in [2, 4] {
                try await regions.start("a", "b", "c")
                let journal = try await regions.hostJournal()
                try await journal.add([])
                try await regions.awaitMirror()
                await regions.nodes[2].leave()
                #expect(try await journal.add([]) == expected)
                try await regions.awaitMirror()
                await regions.stopNodes()
            }
            try await regions.promote(acceptingLoss: true)
            try await regions.start("mirror")
            #expect(try await regions.hostJournal().length() == 4)
        }
    }

    @Test("A mirror cannot be promoted while the cluster would still accept a second mirror")
    func noCutBeforeTheFirstGrant() async throws {
        try await Regions.with { regions in
            try await regions.start("a")
            try await regions.hostJournal().add([])
            let hasCut = try await runBlocking(named: "mirror") {
                [mirror = regions.mirror(), path = regions.path("mirror")] isCancelled in
                let finder = MemberFinder(mirror.configuration, logger: mirror.logger)
                let credentials = try ChannelCredentials(
                    mirror.configuration, betweenHosts: false, logger: mirror.logger)
                let follower = Follower(
                    try MirrorDirectory(at: path, cluster: mirror.configuration.cluster),
                    WithoutLeaseLinks(try Channels(credentials)), scrubs: false, view: { finder.members })
                // The mirror has all entries, and the member has answered many polls since.
                for _ in 0..<30 {
                    let round = follower.polls.lastRound
                    while !isCancelled(),
                        follower.logs.bytesReceived == 0
                            || !follower.members.values.contains(where: { $0.lastAnsweredRound > round })
                    {
                        try follower.turn(clock: now)
                    }
                }
                return follower.lagMeter.covered != nil
            }
            #expect(!hasCut)
            #expect(await refusal { try await regions.promote(acceptingLoss: true) }.contains("no state to promote"))
        }
    }

    @Test("Another history, a second mirror and a node's directory are refused, and nothing is overwritten")
    func refusals() async throws {
        try await Regions.with { regions in
            try await regions.start("a")
            try await regions.hostJournal().add([])
            regions.startMirror()
            try await regions.awaitMirror()
            await regions.stopMirror()
            func outcome(_ directory: String) async -> String {
                await refusal { try await regions.mirror(directory).run { _ in } }
            }
            let former = try #require(try regions.manifest().record() as MirrorRecord?).id
            #expect(await outcome("second").contains("--replace \(former)"))
            #expect(await outcome("a").contains("is no mirror"))
            regions.startMirror("second", replacing: former)
            try await regions.awaitMirror()
            await regions.stopMirror()
            #expect(await outcome("mirror").contains("has replaced"))
            #expect(await refusal { try await regions.promote(acceptingLoss: true) }.contains("has replaced"))
            await regions.stopNodes()
            let groups = try regions.manifest("second").groups
            for name: GroupID in ["journal", "unrelated"] {
                try await regions.start("other-\(name)")
                let journal = try await regions.hostJournal(name)
                try await journal.add([])
                #expect(await outcome("second").contains("another history"))
                #expect(
                    await refusal { try await regions.promote("second", acceptingLoss: false) }.contains(
                        "another history"))
                #expect(try await journal.add([]) == 2)
                await regions.stopNodes()
            }
            #expect(try regions.manifest("second").groups == groups)
        }
    }
}

/// A transport that opens one channel to each member, so that the mirror can grant no lease.
private final class WithoutLeaseLinks: Transport {
    private let channels: Channels
    private var reached: Set<UInt64> = []

    init(_ channels: Channels) { self.channels = channels }

    var wake: PollWake { channels.wake }

    func open(to address: ChannelAddress) -> UInt64? {
        reached.insert(address.id).inserted ? channels.open(to: address) : nil
    }

    func hasRoom(_ channel: UInt64) -> Bool { channels.hasRoom(channel) }

    func send(_ bytes: [UInt8], with descriptor: Descriptor?, on channel: UInt64) {
        channels.send(bytes, with: descriptor, on: channel)
    }

    func close(_ channel: UInt64) { channels.close(channel) }

    func takeEvents(waitingUntil deadline: Int64?) -> [(channel: UInt64, event: Channels.Event)] {
        channels.takeEvents(waitingUntil: deadline)
    }
}
