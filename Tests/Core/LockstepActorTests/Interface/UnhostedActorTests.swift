import Glibc
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("An actor that no group hosts", .onOwnThreads, .timeLimit(.minutes(2)))
struct UnhostedActorTests {
    @Test("Calling an unhosted actor traps with advice to use `node.host`")
    func cannotBeCalled() async {
        let result = await #expect(processExitsWith: .failure, observing: [\.standardErrorContent]) {
            let node = try await Node.join(NodeConfiguration(cluster: "alone-\(getpid())", name: "a", expecting: 1))
            _ = try await Ledger(actorSystem: node.actorSystem).deposit(1, to: "x")
        }
        let text = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self)
        #expect(text.contains("let `node.host` make it"), "\(text)")
    }
}
