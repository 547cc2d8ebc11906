import Glibc
import Logging
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures

@Suite("A connection between hosts", .timeLimit(.minutes(2)))
struct StreamSocketTests {
    @Test("A connection that is aborted while it opens ends without harm")
    func abortedWhileItOpens() async throws {
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: Logger(label: "test"))
        endpoint.visitors.setOpen(true)
        for _ in 0..<50 {
            let socket = try StreamCaller.test().connect(to: endpoint.address, for: .rendezvous)
            socket.abort()
            #expect(await socket.next() == nil)
            try await Task.sleep(for: .milliseconds(2))
        }
    }

    /// Returns both ends of a client's connection, after each has taken its socket over.
    private func takenOver(at endpoint: StreamEndpoint) async throws -> (
        client: any StreamSocket, member: any StreamSocket
    ) {
        endpoint.clients.setOpen(true)
        let client = try StreamCaller.test().connect(to: endpoint.address, for: .clients)
        let member = try await endpoint.take(from: endpoint.clients)
        #expect(member.recognize())
        let ends = [client, member]
        let pipes = ends.map { $0.polled(forRoom: false).fd }
        while zip(ends, pipes).contains(where: { $0.polled(forRoom: false).fd == $1 }) {
            for (sender, receiver) in [(client, member), (member, client)] {
                try #require(sender.send([1], numbers: []) == 0)
                _ = sender.receive()
                try #require(await receiver.next() == [1])
            }
        }
        return (client, member)
    }

    @Test("A client's messages arrive in order, also those that it sends just before it closes")
    func lastMessagesOfClient() async throws {
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: Logger(label: "test"))
        let messages = (0..<500).map { [UInt8](repeating: UInt8($0 % 256), count: 1 + $0 * 17) }
        let member: any StreamSocket
        do {
            let ends = try await takenOver(at: endpoint)
            member = ends.member
            for message in messages { try #require(ends.client.send(message, numbers: []) == 0) }
        }
        for message in messages { try #require(await member.next() == message) }
        #expect(await member.next() == nil)
    }

    @Test(
        "A member keeps a bounded number of bytes for a client that stops reading, and sends them when it reads again")
    func clientStopsReading() async throws {
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: Logger(label: "test"))
        let (client, member) = try await takenOver(at: endpoint)
        let message = [UInt8](repeating: 7, count: ControlLimit.messageBytesMax)
        var sent = 0
        while member.send(message, numbers: []) == 0 {
            sent += 1
            try #require(sent * message.count < 16 * ControlLimit.waitingBytesMax)
            _ = member.receive()
        }
        while sent > 0 {
            _ = member.receive()
            if case .message(message, _) = client.receive() { sent -= 1 }
        }
        #expect(member.send(message, numbers: []) == 0)
    }

    @Test("A client's message that is too long ends its connection")
    func clientSendsNonsense() async throws {
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: Logger(label: "test"))
        let (client, member) = try await takenOver(at: endpoint)
        _ = client.receive()
        try #require(client.send([UInt8](repeating: 7, count: ControlLimit.messageBytesMax + 1), numbers: []) == 0)
        #expect(await member.next() == nil)
    }

    /// Each write completes at once then. Writes that call each other would overflow the stack.
    @Test("A connection delivers 50,000 messages queued while it opens")
    func takesManyMessagesBeforeItIsThere() async throws {
        let endpoint = try await StreamEndpoint(at: "127.0.0.1:0", .test(), logger: Logger(label: "test"))
        endpoint.visitors.setOpen(true)
        let socket = try StreamCaller.test().connect(to: endpoint.address, for: .rendezvous)
        let messages = (0..<50_000).map { Array("\($0)".utf8) }
        for message in messages { try #require(socket.send(message, numbers: []) == 0) }
        let visitor = try await endpoint.takeVisitor()
        for message in messages { try #require(await visitor.next() == message) }
    }
}
