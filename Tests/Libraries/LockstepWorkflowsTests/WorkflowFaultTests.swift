import LockstepTesting
import LockstepWorkflows
import Testing

@Suite("Workflows under faults and upgrades", .timeLimit(.minutes(3)))
struct WorkflowFaultTests {
    private static let keys = ["a", "b", "c", "d"]

    /// Reserves all keys, waits for a signal in the middle, and fails at the end if the input is odd.
    private static let book: Travel.Body = { input, steps, seats, _ in
        for key in keys {
            _ = try await seats[key].reserve(for: steps.id)
            steps.addUndo { try await seats[key].release(steps.id) }
            if key == "b" { _ = try await steps.receive(approval, within: .milliseconds(10 * input)) }
        }
        return try await steps.perform("charge") { _ in
            guard input.isMultiple(of: 2) else { throw Declined() }
            return "paid"
        }
    }

    @Test(
        "Each call and each undoing runs exactly once, through crashes, a partition, a resize, a restart and an upgrade"
    )
    func exactlyOnce() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            var travel = try await cluster.setUp("travel") { try await Travel(on: $0, Self.book) }
            var count = 0
            func startSome(on name: String) async throws {
                for _ in 0..<12 {
                    try await travel[name].workflows["\(count)"].start(count)
                    count += 1
                }
            }
            // The member of the lowest rank runs the workflows.
            for name in ["a", "b"] {
                try await startSome(on: "c")
                try await cluster.crash([name])
                try await cluster.start([name])
            }
            try await startSome(on: "a")
            try await cluster.partition(["c"])
            try await startSome(on: "a")
            try await cluster.heal()
            try await startSome(on: "b")
            try await travel["b"].seats.shards.resize(to: 3)
            try await startSome(on: "c")
            try await cluster.restart()
            try await startSome(on: "a")
            travel = try await cluster.upgrade(travel) { try await Travel(on: $0, Self.book) }

            for id in 0..<count where id.isMultiple(of: 2) {
                #expect(try await travel["b"].workflows["\(id)"].result() == "paid")
            }
            for id in 0..<count where !id.isMultiple(of: 2) {
                await #expect(throws: Declined.self) { try await travel["c"].workflows["\(id)"].result() }
            }
            let expected = (0..<count).flatMap { $0.isMultiple(of: 2) ? ["+\($0)"] : ["+\($0)", "-\($0)"] }.sorted()
            for key in Self.keys { #expect(try await travel["a"].seats[key].history().sorted() == expected) }
        }
    }

    @Test(
        "A release that disagrees with a journal pauses that workflow, and a release with a patch resumes it on its old path"
    )
    func upgrade() async throws {
        func release(_ number: Int) -> Travel.Body {
            { _, steps, _, diary in
                let insures = number == 3 ? try await steps.patched("insurance") : number == 2
                if insures { try await diary.note("insured \(steps.id)") }
                _ = try await steps.receive(approval, within: .seconds(3600))
                if number == 3 { #expect(try await steps.patched("insurance") == insures) }
                return "\(number)"
            }
        }
        let releases = (1...3).map(release)
        try await withTestCluster(of: 1, durable: true) { cluster in
            var travel = try await cluster.setUp("travel") { try await Travel(on: $0, releases[0]) }
            try await travel["a"].workflows["old"].start(0)
            try await travel["a"].workflows["old"].status { $0.step != nil }

            travel = try await cluster.upgrade(travel) { try await Travel(on: $0, releases[1]) }
            try await travel["a"].workflows["old"].send(approval, "")
            let status = try await travel["a"].workflows["old"].status { $0.phase != .running }
            #expect(
                status.phase == .paused
                    && status.problem?.contains(#"signal "approval", and the code asks for note(_:) of "diary""#)
                        == true,
                "\(status)")

            travel = try await cluster.upgrade(travel) { try await Travel(on: $0, releases[2]) }
            try await travel["a"].workflows["old"].resume()
            try await travel["a"].workflows["new"].start(0)
            try await travel["a"].workflows["new"].status { $0.step == #"signal "approval""# }
            try await travel["a"].workflows["new"].send(approval, "")
            for id in ["old", "new"] { #expect(try await travel["a"].workflows[id].result() == "3") }
            #expect(try await travel["a"].diary.all() == ["insured new"])
        }
    }

    @Test("An attempt that an upgrade interrupts keeps its idempotency key, although the release puts steps before it")
    func keyOfInterruptedAttempt() async throws {
        let keys = Outside()
        @Sendable func travel(on node: Node, isNew: Bool) async throws -> Travel {
            try await Travel(on: node) { _, steps, _, _ in
                if isNew, try await steps.patched("fee") { try await steps.perform("fee") { _ in } }
                return try await steps.perform("charge") { key in
                    keys.add(key)
                    if !isNew { try await Task.sleep(for: .seconds(3600)) }
                    return "paid"
                }
            }
        }
        try await withTestCluster(of: 1, durable: true) { cluster in
            let old = try await cluster.setUp("travel") { try await travel(on: $0, isNew: false) }
            try await old["a"].workflows["x"].start(0)
            while keys.entries.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
            let new = try await cluster.upgrade(old) { try await travel(on: $0, isNew: true) }
            #expect(try await new["a"].workflows["x"].result() == "paid")
            #expect(keys.entries.count > 1 && Set(keys.entries).count == 1)
        }
    }
}
