import LockstepCoreTesting
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

#if DEBUG
    @Replicated
    distributed actor Meddler {
        private var value = 0
        private var log: [Int] = []
        @Local private var asked = 0

        distributed func set(_ value: Int) { self.value = value }

        distributed func fill(_ count: Int) { log = Array(repeating: 1, count: count) }

        @Query
        distributed func honest() -> Int {
            asked += 1
            return value
        }

        @Query
        distributed func meddling(_ more: Int) throws -> Int {
            if more > 0 { log.append(more) }
            if more > 9 { throw TooMuch() }
            return log.count
        }
    }

    struct TooMuch: Error {}

    @Suite("A query that changes state, in a debug build", .timeLimit(.minutes(1)))
    struct QueryCheckTests {
        @Test("A query that changes state throws an error that names it")
        func isRefusedAndNamed() async throws {
            let log = LogLines()
            try await withCluster(of: 2, logger: log.logger) { nodes in
                let meddlers = try await hostEverywhere("meddler", on: nodes) { Meddler(actorSystem: $0) }
                for more in [1, 10] {
                    let error = await #expect(throws: LockstepError.self) {
                        _ = try await meddlers[0].meddling(more)
                    }
                    #expect(error?.code == .queryChangedState)
                    #expect(error?.message.contains("\"meddling(_:)\" of the group \"meddler\"") == true)
                }
                while log.lines.count(where: { $0.contains("meddling(_:)") }) < 2 {
                    try await Task.yieldUnlessCancelled()
                }
                // The other replica was not asked.
                #expect(try await meddlers[1].meddling(0) == 0)
            }
        }

        /// To hash it would keep the replica.
        @Test("A query that changes a large state is logged")
        func isToldInTheLogIfTheStateIsLarge() async throws {
            let log = LogLines()
            try await withCluster(of: 1, logger: log.logger) { nodes in
                let meddler = try await nodes[0].host("meddler") { Meddler(actorSystem: $0) }
                try await meddler.fill(1000)
                #expect(try await meddler.honest() == 0)
                while log.lines.isEmpty || !log.lines.contains(where: { $0.contains("meddling(_:)") }) {
                    // One check at a time, and not all the time.
                    #expect(try await meddler.meddling(1) > 1000)
                    await Task.yield()
                }
                #expect(!log.lines.contains { $0.contains("honest") })
            }
        }

        @Test("A query may change local properties")
        func queryMayChangeLocalProperties() async throws {
            try await withCluster(of: 1) { nodes in
                let meddler = try await nodes[0].host("meddler") { Meddler(actorSystem: $0) }
                try await meddler.set(7)
                for _ in 0..<3 { #expect(try await meddler.honest() == 7) }
            }
        }

        @Test("A query is checked for state changes on its first 64 calls, then for 1% of the time")
        func isLookedForLessOftenWhereItIsAskedOften() {
            var check = QueryCheck()
            let due = (Int64(0)..<400).filter { time in
                guard check.isDue(1, at: time) else { return false }
                check.end(at: time + 1)
                return true
            }
            #expect(due == Array(0..<64) + [163, 263, 363])
            let isDueElsewhere = check.isDue(2, at: 400)
            #expect(isDueElsewhere)
        }
    }
#endif
