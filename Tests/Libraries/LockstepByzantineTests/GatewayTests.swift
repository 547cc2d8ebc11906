import NIOCore
import NIOEmbedded
import Testing

@testable import LockstepByzantine

/// The port of the second party, without a network.
private struct Port {
    let all: TestCommittee
    let loop = EmbeddedEventLoop()
    let gateway: Gateway

    init() throws {
        all = try TestCommittee()
        gateway = Gateway(all.committee, index: 1, key: all.keys[1], on: loop)
    }

    /// Opens a connection, proves a key as if to the party at `place`, and sends messages.
    @discardableResult
    func call(as key: PrivateKey?, to place: Int = 1, _ messages: [Message] = []) throws -> EmbeddedChannel {
        let channel = EmbeddedChannel(loop: loop)
        channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        try gateway.accept(channel)
        loop.run()
        let greeting = try #require(try channel.readOutbound(as: ByteBuffer.self))
        var frames = messages.flatMap(Frame.encode)
        if let key,
            case Frame.challenge(let challenge) = try WireReader.value(
                in: Array(greeting.readableBytesView.dropFirst(4))) as Frame
        {
            let signature = Cryptography.signing(with: key)(all.parameters.hello(to: place, answering: challenge))
            frames.insert(Frame.hello(key: key.publicKey.bytes, signature: signature).bytes, at: 0)
        }
        try channel.writeInbound(
            frames.reduce(into: ByteBuffer()) {
                $0.writeInteger(UInt32($1.count))
                $0.writeBytes($1)
            })
        return channel
    }

    func close() {
        gateway.close()
        loop.run()
    }
}

@Suite("The port of a party")
struct GatewayTests {
    @Test("Signed messages count only from a caller that has proven a fitting key to this party")
    func replays() throws {
        let port = try Port()
        defer { port.close() }
        let messages = [.request(port.all.request(1, of: 0)), port.all.vote(Statement(.wish, view: 1), by: 0)]
        for key in [nil, PrivateKey(), port.all.clients[1]] { try port.call(as: key, messages) }
        try port.call(as: port.all.keys[0], to: 2, messages)
        #expect(port.gateway.inbox.take() == [])
        try port.call(as: port.all.clients[0], messages + messages)
        #expect(port.gateway.inbox.take() == [messages[0]])
        try port.call(as: port.all.keys[0], messages)
        #expect(port.gateway.inbox.take() == messages)
    }

    @Test("A large checkpoint and a decision that three parties send are logged once, unless the update fails")
    func history() throws {
        let port = try Port()
        let state = [UInt8](repeating: 7, count: 3 << 20)
        defer { port.close() }
        let certificate = port.all.certificate(
            Statement(.checkpoint, sequence: 64, digest: Executor.digest(ofState: state)))
        let history = [.checkpoint(certificate, state), port.all.decision(65, [port.all.request(1, of: 0)])]
        for _ in 0..<2 {
            for place in [0, 2, 3] { try port.call(as: port.all.keys[place], history) }
            #expect(port.gateway.inbox.take().map(\.weight) == history.map(\.weight))
            port.gateway.inbox.note(executed: 0)
        }
    }

    @Test("Strangers and the many connections of one key give way to each other, and not to a client")
    func crowd() throws {
        let port = try Port()
        defer { port.close() }
        let client = try port.call(as: port.all.clients[0])
        let liars = try (0..<20).map { _ in try port.call(as: port.all.keys[0]) }
        let strangers = try (0..<1030).map { _ in try port.call(as: nil) }
        #expect(client.isActive && liars.count(where: \.isActive) == 8 && !strangers[0].isActive)
    }
}
