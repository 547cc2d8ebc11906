import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("A group that has used many positions", .timeLimit(.minutes(1)))
struct LongViewTests {
    @Test("A group moves to a new view before its positions run out")
    func goesOnInAnotherView() async throws {
        var options = GroupOptions()
        options.positionMax = 4000
        try await withCluster(of: 2) { [options] nodes in
            let ledgers = try await hostEverywhere("ledger", on: nodes, options: options) { Ledger(actorSystem: $0) }
            var balance = 0
            for _ in 1...3 {
                let number = nodes[0].membership.view.number
                // Each call of one member takes a position of the other as well: these are half of all, and some more.
                for _ in 1...1050 {
                    balance += 1
                    #expect(try await ledgers[0].deposit(1, to: "x") == balance)
                }
                _ = try await nodes[0].view { $0.number > number }
            }
            #expect(try await ledgers[1].deposit(1, to: "x") == balance + 1)
        }
    }
}
