import LockstepCoreTesting
import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

private let node = MeshNode(name: "é", incarnation: 2, process: 3, regionSize: 4)
private let nodeWithRDMA: MeshNode = {
    var traits = NodeTraits()
    traits.rdma = RDMAReach(network: .roceOverIPv4, subnet: 0, interface: 0xFFFF_0A4D_0001)
    return MeshNode(name: "a", incarnation: 2, process: 3, regionSize: 4, traits: traits)
}()
private let samples: [MeshMessage] = [
    .handshake(.answer(nonce: handshakeBytes, proof: handshakeBytes)),
    .hello(cluster: "shop", node),
    .reject(.crossed, sentence: "no"),
    .goodbye,
    .post(kind: 500, [1, 2, 3]),
    .hello(cluster: "shop", nodeWithRDMA),
    .rdma([1, 2, 3]),
    .probeArrived,
    .fullPacketsLost,
    .noRDMA(sentence: "no route"),
]

@Suite("Invalid mesh input", .timeLimit(.minutes(2)))
struct MeshRobustnessTests {
    private let cluster = freshCluster()

    @Test("A mesh message survives encoding", arguments: samples)
    func messagesSurviveTheWire(_ message: MeshMessage) throws {
        let bytes = message.encoded()
        #expect(try MeshMessage(decoding: bytes) == message)
        for length in 0..<bytes.count {
            #expect(throws: ControlError.self) { try MeshMessage(decoding: Array(bytes.prefix(length))) }
        }
        #expect(throws: ControlError.self) { try MeshMessage(decoding: bytes + [0]) }
    }

    @Test("Garbage on one mesh connection does not disturb another")
    func garbageClosesOnlyItsOwnConnection() async throws {
        let pair = try [MeshMember("a", in: cluster), MeshMember("b", in: cluster)]
        try await pair[0].connect(to: pair[1])
        var numbers = SeededRandom(seed: 8)
        for index in 0..<1000 {
            let raw = try await RawMeshPeer(to: pair[0], in: cluster, isProven: index % 5 == 0)
            if index % 3 == 0 { raw.say(raw.hello(in: cluster), descriptors: 1) }
            var bytes = samples.randomElement(using: &numbers)?.encoded() ?? []
            if index % 2 == 0 {
                bytes = (0...Int.random(in: 0..<200, using: &numbers)).map { _ in UInt8.random(in: 0...255) }
            } else {
                bytes[Int.random(in: 0..<bytes.count, using: &numbers)] ^= UInt8.random(in: 1...255)
            }
            raw.say(bytes, descriptors: Int.random(in: 0...3, using: &numbers))
        }
        pair[0].send("still here", to: pair[1])
        try await pair[1].journal.until { $0.messages.count == 1 }
        #expect(pair[1].journal.read.gone.isEmpty)
    }

    @Test("A rejected mesh peer is told the reason")
    func strangersAreToldWhy() async throws {
        let member = try MeshMember("a", in: cluster)
        for (bytes, code, why) in [
            (
                try await RawMeshPeer(to: member, in: cluster).hello(in: "other"), RejectCode.cluster,
                "belongs to cluster"
            ),
            (
                try await RawMeshPeer(to: member, in: cluster).hello(in: cluster, id: member.mesh.own.id), .malformed,
                "identity"
            ),
            (MeshMessage.post(kind: 1, []).encoded(), .malformed, "is out of sequence"),
            ([1, 2, 3], .malformed, "ends too early"),
        ] {
            let raw = try await RawMeshPeer(to: member, in: cluster)
            raw.say(bytes, descriptors: 1)
            guard case .reject(code, let sentence)? = try await raw.next() else {
                Issue.record("it was not refused: \(why)")
                continue
            }
            #expect(sentence.contains(why))
            #expect(try await raw.next() == nil)
        }
        #expect(member.journal.read.connected.isEmpty)
    }

    @Test("A peer that does not read is disconnected and blocks no other peer")
    func peerThatDoesNotReadIsDisconnected() async throws {
        let pair = try [MeshMember("a", in: cluster), MeshMember("b", in: cluster)]
        try await pair[0].connect(to: pair[1])
        let raw = try await RawMeshPeer(to: pair[0], in: cluster)
        raw.say(raw.hello(in: cluster), descriptors: 1)
        try await pair[0].journal.until { $0.connected.contains("raw") }
        let block = [UInt8](repeating: 1, count: 60_000)
        for _ in 0..<90 { pair[0].mesh.send(1, block, to: raw.id) }
        pair[0].send("through", to: pair[1])
        try await pair[1].journal.until { $0.messages.count == 1 }
        try await pair[0].journal.until { $0.gone == [raw.id: .died] }
    }

    @Test("Queued mesh messages are sent in order once the peer reads")
    func queuedMessagesAreSentInOrder() async throws {
        let member = try MeshMember("a", in: cluster)
        let raw = try await RawMeshPeer(to: member, in: cluster)
        raw.say(raw.hello(in: cluster), descriptors: 1)
        try await member.journal.until { $0.connected.contains("raw") }
        for number in 0..<60 {
            member.mesh.send(UInt16(number), [UInt8](repeating: 1, count: 60_000), to: raw.id)
        }
        guard case .hello? = try await raw.next() else { throw RendezvousError.rejected("no hello came") }
        for number in 0..<60 {
            guard case .post(UInt16(number), let bytes)? = try await raw.next() else {
                throw RendezvousError.rejected("message \(number) did not come")
            }
            #expect(bytes.count == 60_000)
        }
    }

    @Test(
        "A mesh connection that stalls in the handshake is closed",
        arguments: [[], [HandshakeMessage.greeting(nonce: handshakeBytes)]])
    func stalledHandshakeIsClosed(having said: [HandshakeMessage]) async throws {
        let member = try MeshMember("a", in: cluster, silenceNanoseconds: 30_000_000)
        let raw = try await RawMeshPeer(to: member, in: cluster, isProven: false)
        for message in said { raw.say(MeshMessage.handshake(message).encoded()) }
        while let message = try await raw.next() {
            guard case .handshake = message else { throw RendezvousError.rejected("it was told \(message)") }
        }
    }

    @Test("A full mesh closes an idle connection to accept a new one")
    func anIdleConnectionIsClosedFirst() async throws {
        let pair = try [MeshMember("a", in: cluster), MeshMember("b", in: cluster)]
        var strangers: [RawMeshPeer] = []
        for _ in 0...ControlLimit.connectionsMax {
            strangers.append(try await RawMeshPeer(to: pair[0], in: cluster, isProven: false))
        }
        guard case .reject(.tooMany, let sentence)? = try await strangers.first?.next() else {
            throw RendezvousError.rejected("the first stranger has not made room")
        }
        #expect(sentence.contains("end unneeded processes"))
        try await pair[1].connect(to: pair[0])
    }

    @Test("Two open meshes cannot have the same incarnation")
    func anIdentityIsUsedOnce() throws {
        let member = try MeshMember("a", in: cluster, incarnation: 5)
        #expect(throws: RendezvousError.self) { try MeshMember("b", in: cluster, incarnation: 5) }
        member.mesh.close()
        _ = try MeshMember("b", in: cluster, incarnation: 5)
    }
}
