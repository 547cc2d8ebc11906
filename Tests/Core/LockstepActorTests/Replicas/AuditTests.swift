import LockstepCoreTesting
import Logging
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepEngine
@testable import LockstepFixtures

/// Differs between replicas on purpose: the macro cannot see what the functions do that it calls.
private let ticket = Mutex(0)

private func nextTicket() -> Int {
    ticket.withLock { ticket in
        ticket += 1
        return ticket
    }
}

@Replicated
distributed actor Drifter {
    private var steady = 0
    private var loose = 0
    private var many: [Int] = []

    distributed func step() -> Int {
        steady += 1
        return steady
    }

    distributed func slip() { loose = nextTicket() }

    distributed func fill(_ count: Int) { many = Array(repeating: 1, count: count) }

    distributed func sleep(milliseconds: Int) { waste(milliseconds) }

    @Query
    distributed func ponder(milliseconds: Int) { waste(milliseconds) }
}

private func waste(_ milliseconds: Int) {
    let end = ContinuousClock.now + .milliseconds(milliseconds)
    while ContinuousClock.now < end {}
}

@Suite("Replica audits", .timeLimit(.minutes(1)))
struct AuditTests {
    private func options(_ interval: Int) -> GroupOptions {
        var options = GroupOptions()
        options.auditInterval = interval
        options.onDivergence = .report
        return options
    }

    private func withDrifters(
        auditInterval: Int, logger: Logger = Logger(label: "quiet", factory: { _ in SwiftLogNoOpLogHandler() }),
        _ body: ([Drifter.Handle]) async throws -> Void
    ) async throws {
        try await withCluster(of: 3, logger: logger) { nodes in
            let options = options(auditInterval)
            try await body(
                try await hostEverywhere("drifter", on: nodes, options: options) { Drifter(actorSystem: $0) })
        }
    }

    @Test("An audit finds no divergence among equal replicas")
    func findsNothingAsLongAsTheyAreEqual() async throws {
        try await withDrifters(auditInterval: 1) { drifters in
            for call in 0..<50 { _ = try await drifters[call % 3].step() }
            for drifter in drifters {
                // The others may still be at it.
                while try await drifter.group.status().updates < 50 { try await Task.yieldUnlessCancelled() }
                #expect(try await drifter.group.status().divergence == nil)
            }
        }
    }

    @Test("A divergence names the member, the updates and the property")
    func namesTheMemberTheUpdatesAndTheProperty() async throws {
        let log = LogLines()
        try await withDrifters(auditInterval: 1, logger: log.logger) { drifters in
            for _ in 0..<5 { _ = try await drifters[0].step() }
            try await drifters[1].slip()
            var found: GroupStatus.Divergence?
            while found == nil {
                _ = try await drifters[2].step()
                found = try await drifters[0].group.status().divergence
            }
            let divergence = try #require(found)
            #expect(["b", "c"].contains(divergence.member))
            #expect(divergence.properties == ["loose"])
            // Hashing at every update would take too much of the time, so some are left out.
            #expect(divergence.versions.contains(6))
            #expect(divergence.description.contains("differs in \"loose\" since one of the updates"))
            try await log.wait(for: "the replicas of a group differ")
        }
    }

    /// It is hashed on another thread, so the reports come later than the updates.
    @Test("An audit finds a difference in a large state")
    func findsADifferenceInALargeState() async throws {
        try await withDrifters(auditInterval: 1) { drifters in
            try await drifters[0].fill(10_000)
            for _ in 0..<5 { _ = try await drifters[0].step() }
            #expect(try await drifters[0].group.status().divergence == nil)
            try await drifters[1].slip()
            var found: GroupStatus.Divergence?
            while found == nil {
                _ = try await drifters[2].step()
                found = try await drifters[0].group.status().divergence
            }
            #expect(found?.properties == ["loose"])
        }
    }

    @Test("An audit keeps early reports until it has its own hash")
    func comparesWithReportsThatCameBeforeItsOwn() {
        var other = StateAudit(interval: 1)
        let early = report(&other, a: 1, b: 2)
        var audit = StateAudit(interval: 1)
        let isTooEarly = audit.compare(early, of: "x").isNew
        #expect(!isTooEarly)
        _ = report(&audit, a: 1, b: 1)
        let kept = audit.takeEarly(of: 1)
        #expect(kept == ["x": early])
        let found = audit.compare(early, of: "x").isNew
        #expect(found && audit.takeEarly(of: 1).isEmpty)
    }

    @Test("An interval of zero turns the audit off")
    func mayBeTurnedOff() async throws {
        try await withDrifters(auditInterval: 0) { drifters in
            try await drifters[0].slip()
            for _ in 0..<20 { _ = try await drifters[0].step() }
            #expect(try await drifters[0].group.status().divergence == nil)
        }
    }

    @Test("An audit interval out of range is rejected", arguments: [-1, 1 << 30 + 1, .max])
    func isOnlyOfAnIntervalThatMakesSense(interval: Int) async throws {
        try await withCluster(of: 1) { nodes in
            let error = await #expect(throws: LockstepError.self) {
                try await nodes[0].host("drifter", options: options(interval)) { Drifter(actorSystem: $0) }
            }
            #expect(error?.code == .invalidConfiguration)
        }
    }

    @Test("A slow update is logged")
    func anUpdateThatTakesLongIsInTheLog() async throws {
        let log = LogLines()
        try await withDrifters(auditInterval: 0, logger: log.logger) { drifters in
            try await drifters[0].sleep(milliseconds: 40)
            try await log.wait(for: "sleep(milliseconds:)", "drifter")
        }
    }

    @Test("A slow query is logged as a query, with its name", arguments: ["own", "one", "all"])
    func aSlowQueryIsLoggedAsAQuery(replicas: String) async throws {
        let log = LogLines()
        try await withCluster(of: 2, logger: log.logger) { nodes in
            let drifters = try await hostEverywhere("drifter", on: nodes) { Drifter(actorSystem: $0) }
            switch replicas {
            case "own": try await drifters[0].ponder(milliseconds: 40)
            case "one": try await drifters[0].on(nodes[0].membership.view.members[1]).ponder(milliseconds: 40)
            default: _ = try await drifters[0].all.ponder(milliseconds: 40)
            }
            try await log.wait(for: "took long", "ponder(milliseconds:)")
            #expect(log.lines.contains { $0.contains("a query took long") })
        }
    }

    @Test("A slow method is logged again only when it takes twice as long, or after an hour")
    func aSlowMethodDoesNotFillTheLog() {
        var reports = SlowReports()
        let runs: [(method: UInt32, duration: Int64, time: Int64)] = [
            (1, 8, 0), (1, 15, 1), (2, 8, 2), (1, 16, 3), (1, 8, SlowReports.silence), (1, 8, SlowReports.silence + 3),
        ]
        let admitted = runs.map { reports.admit($0.method, taking: $0.duration, at: $0.time) }
        #expect(admitted == [true, false, true, true, false, true])
    }

    /// One wrong replica among three: the other two agree, also at the version where it shows.
    @Test("An audit reports only the first member that differs")
    func tellsTheMemberThatDiffersFromOneThatDoesNot() {
        var audit = StateAudit(interval: 1)
        let mine = report(&audit, a: 1, b: 1)
        var other = StateAudit(interval: 1)
        let wrong = report(&other, a: 1, b: 2)
        let found = [audit.compare(mine, of: "x").isNew, audit.compare(wrong, of: "y").isNew]
        #expect(found == [false, true])
        #expect(audit.divergence == GroupStatus.Divergence(member: "y", versions: 1...1, properties: ["b"]))
        let again = audit.compare(wrong, of: "z").isNew
        #expect(!again, "one is enough")
    }

    @Test("An audit ignores properties that only one release has")
    func passesOverPropertiesThatOnlyOneReleaseHas() {
        var audit = StateAudit(interval: 1)
        _ = report(&audit, a: 1, b: 1)
        var hasher = StateHasher(keepingFields: true)
        hasher.combine(1, named: "a")
        var other = StateAudit(interval: 1)
        let older = other.note(StateAudit.Hash(hasher: hasher, version: 1, began: 0, ended: 1))
        let found = audit.compare(older, of: "old").isNew
        #expect(!found && audit.divergence == nil)
    }

    private func report(_ audit: inout StateAudit, a: Int, b: Int) -> StateAudit.Report {
        var hasher = StateHasher(keepingFields: true)
        hasher.combine(a, named: "a")
        hasher.combine(b, named: "b")
        return audit.note(StateAudit.Hash(hasher: hasher, version: 1, began: 0, ended: 1))
    }

    @Test("A truncated audit report is rejected")
    func aReportThatIsCutIsNone() {
        var hasher = StateHasher(keepingFields: true)
        hasher.combine(1, named: "a")
        var audit = StateAudit(interval: 1)
        let report = audit.note(StateAudit.Hash(hasher: hasher, version: 7, began: 0, ended: 1))
        let message = report.message
        message.withUnsafeBytes { #expect(StateAudit.Report($0) == report) }
        for count in 0..<message.count where count != 32 {
            Array(message.prefix(count)).withUnsafeBytes { bytes in
                #expect(StateAudit.Report(bytes) == nil, "\(count) bytes")
            }
        }
    }
}
