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
