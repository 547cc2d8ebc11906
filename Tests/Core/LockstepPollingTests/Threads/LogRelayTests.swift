import LockstepCoreTesting
import Logging
import Testing

@testable import Lockstep
@testable import LockstepFixtures

@Suite("Blocked log handlers", .timeLimit(.minutes(1)))
struct LogRelayTests {
    /// A node that waited for the handler would look dead to the others.
    @Test("A blocked log handler does not stop a node")
    func stopsNoNode() async throws {
        let latch = Latch.named(#function)
        defer { latch.open() }
        let log = LogLines(behind: latch)
        try await withCluster(of: 3, logger: log.logger) { nodes in
            let ledgers = try await hostLedger(on: nodes)
            await nodes[2].leave()
            _ = try await nodes[0].view { $0.members.count == 2 }
            #expect(try await ledgers[1].deposit(1, to: "x") == 1)
            #expect(log.lines.isEmpty)
            latch.open()
            try await log.wait(for: "joined")
        }
    }

    @Test("The log reports how many lines it dropped while its handler was blocked")
    func losesLinesAndSaysSo() async throws {
        let latch = Latch.named(#function)
        defer { latch.open() }
        let log = LogLines(behind: latch)
        let logger = LogRelay.relaying(to: log.logger)
        for number in 0..<5000 { logger.info("\(number)") }
        latch.open()
        try await log.wait(for: "4095")
        logger.info("behind them")
        try await log.wait(for: "behind them")
        // The handler may have been called for the first line before the last one was lost: then it is told twice.
        let lost = log.lines.filter { $0.contains("lines were lost") }.compactMap { Int($0.prefix { $0 != " " }) }
        #expect(lost.reduce(0, +) == 904)
    }
}
