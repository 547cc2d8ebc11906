import Glibc
import LockstepFabric
import LockstepProtocol
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures
@testable import LockstepSimulation

@Suite("The bounds of control messages")
struct ControlBoundsTests {
    private let name = String(repeating: "n", count: ControlLimit.nameBytesMax)

    @Test("The largest nodes fit their records and one proposal")
    func largestNodes() throws {
        var traits = NodeTraits(.witness, [:])
        for index in 0..<NodeLabels.countMax { traits.labels["label \(10 + index)"] = "12345678" }
        traits.host = HostIdentity(value: .max)
        traits.rdma = RDMAReach(network: .infiniBand, subnet: .max, interface: .max)
        let node = MeshNode(
            name: name, incarnation: .max, process: .max, regionSize: .max, traits: traits,
            address: NodeAddress(String(repeating: "h", count: 255), port: 65_535))
        #expect(node.bytes.count <= MemberRecord.infoMax)
        let members = Array(repeating: node, count: ControlLimit.membersMax)
        let proposal = RendezvousMessage.propose(attempt: .max, rank: 0, members: members)
        #expect(try RendezvousMessage(decoding: proposal.encoded()) == proposal)
    }

    @Test("A rendezvous message with a value out of bounds is refused")
    func valuesOutOfBounds() {
        let node = MeshNode(name: "a", incarnation: 1, process: 1, regionSize: 1)
        let messages: [RendezvousMessage] = [
            .handshake(.greeting(nonce: [1])),
            .hello(RendezvousHello(cluster: name + "n", expected: 1, node: node)),
            .hello(RendezvousHello(cluster: name, expected: 0, node: node)),
            .propose(attempt: 1, rank: -1, members: [node]),
            .propose(attempt: 1, rank: 1, members: [node]),
            .formed(view: 1, members: []),
            .formed(view: 1, members: [MeshNode(name: "a", incarnation: 1, process: 1, regionSize: -1)]),
        ]
        for message in messages {
            #expect(throws: ControlError.self) { try RendezvousMessage(decoding: message.encoded()) }
        }
    }

    @Test("A short message passes the parts of a long one, unless both are in one lane")
    func lanes() throws {
        var caller = Handshake(as: .caller, at: "here", key: .test)
        var called = Handshake(as: .called, at: "here", key: .test)
        if let answer = try called.take(caller.greeting), let proof = try caller.take(answer) {
            _ = try called.take(proof)
        }
        let incoming = try SimulatedSocket { _ in }
        let outgoing = FullSocket(passingTo: incoming)
        let sender = Connection<ClientMessage>(outgoing, called)
        let receiver = Connection<ClientMessage>(incoming, called)
        let long = ClientMessage.answer(
            1, ClientAnswer(version: 0, outcome: .result(Array(repeating: 7, count: 200_000))))
        let follower = ClientMessage.refusal(1, code: "a", sentence: "")
        let other = ClientMessage.pong
        #expect([long, follower, other].allSatisfy { sender.send($0) })
        outgoing.isFull = false
        #expect(sender.flush() && sender.waitingBytes == 0)
        var received: [ClientMessage] = []
        while case .message(let message, _) = receiver.receive() { received.append(message) }
        #expect(received == [other, long, follower])
    }

    @Test("Message parts that are too early, too short or too many close the connection")
    func badParts() throws {
        let full = ControlHeader.continued + [UInt8](repeating: 0, count: ControlLimit.payloadBytesMax)
        for (isProven, parts) in [(false, [full]), (true, [ControlHeader.continued]), (true, [full, full])] {
            var caller = Handshake(as: .caller, at: "here", key: .test)
            var called = Handshake(as: .called, at: "here", key: .test)
            if isProven, let answer = try called.take(caller.greeting), let proof = try caller.take(answer) {
                _ = try called.take(proof)
            }
            let socket = try SimulatedSocket { _ in }
            for part in parts { socket.arrive(part) }
            if case .end(.malformed) = Connection<MeshMessage>(socket, called).receive() { continue }
            Issue.record("\(parts.count) parts were kept")
        }
    }
}

/// A socket that takes nothing until a test opens it.
private final class FullSocket: ControlSocket, @unchecked Sendable {
    var isFull = true
    private let other: SimulatedSocket

    init(passingTo other: SimulatedSocket) { self.other = other }

    func send(_ bytes: [UInt8], numbers: [Int32]) -> Int32 {
        guard !isFull else { return -EAGAIN }
        other.arrive(bytes)
        return 0
    }

    func receive() -> ControlArrival { .nothing }
    func polled(forRoom wantsRoom: Bool) -> pollfd { pollfd(reading: -1) }
    func peer() -> (user: UInt32, process: Int32) { (0, 0) }
    var isOnOneHost: Bool { false }
}
