import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

/// An actor that counts the requests that it has made for effects.
@Replicated
distributed actor Mailroom {
    struct Closed: Error, Codable {}

    struct Effect: Codable, Sendable {
        var isTorn = false

        func encode(to encoder: any Encoder) throws {
            if isTorn { throw Closed() }
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(isTorn, forKey: .isTorn)
        }
    }

    private var requests = 0

    distributed func send(_ count: Int) throws(Closed) {
        guard count > 0 else { throw Closed() }
        for _ in 0..<count { post(Effect()) }
    }

    distributed func sendLater(_ count: Int, inSeconds seconds: Int) -> EffectID {
        timer(seconds == 0 ? nil : "later", after: .seconds(seconds)).send(count)
    }

    distributed func withdraw() -> Bool { cancelTimer("later") }

    distributed func sendTorn() { post(Effect(isTorn: true)) }

    distributed func fileTorn() -> EffectID { timer(after: .zero).file(Effect(isTorn: true)) }

    distributed func file(_ effect: Effect) {}

    distributed func sendThroughExtension(_ count: Int) { postMany(count) }

    distributed func sendThroughExtensionLater(_ count: Int) { timer(after: .zero).sendThroughExtension(count) }

    distributed func callRefusingMethod() { call(Mailroom.Handle(named: "mail")).send(0) }

    distributed var requestCount: Int { requests }

    func effectFailed(_ failure: EffectFailure) { post(Effect()) }

    private func post(_ effect: Effect) {
        requests += 1
        perform(effect)
    }
}

extension Mailroom {
    fileprivate func postMany(_ count: Int) { for _ in 0..<count { post(Effect()) } }
}

@Suite("The limits of timers, calls and effects", .timeLimit(.minutes(2)))
struct EffectLimitTests {
    /// The effects of one update. A node that is at one update for too long leaves.
    private static let part = Outbox.effectsMax / 8

    private static let stall: @Sendable (Mailroom.Effect, EffectID) async throws -> Void = { _, _ in
        try await Task.sleep(for: .seconds(3600))
    }

    private func withMailroom(_ body: @escaping @Sendable (Mailroom.Handle) async throws -> Void) async throws {
        try await withCluster(of: 1) { nodes in
            try await body(nodes[0].host("mail", performing: Self.stall) { Mailroom(actorSystem: $0) })
        }
    }

    @Test("A full outbox refuses an update before it changes the state, and refuses no timer or other update")
    func refusesBeforeTheUpdate() async throws {
        try await withMailroom { mail in
            try await mail.send(1)
            for _ in 0..<8 { try await mail.send(Self.part) }
            let error = await #expect(throws: LockstepError.self) { try await mail.send(1) }
            #expect(error?.code == .outboxFull)
            #expect(try await mail.requestCount == Outbox.effectsMax + 1)

            _ = try await mail.sendLater(1, inSeconds: 3600)
            #expect(try await mail.withdraw())
            _ = try await mail.sendLater(2, inSeconds: 0)
            while try await mail.group.status().timers > 0 { try await Task.sleep(for: .milliseconds(1)) }
            #expect(try await mail.group.status().outbox == Outbox.effectsMax + 3)
        }
    }

    @Test("Timers wait while their effects' target is down, and lose no effect", arguments: [false, true])
    func timersWaitForRoom(failsOver: Bool) async throws {
        final class Target: Sendable {
            let isUp = Atomic(false)
            let performed = Mutex<Set<EffectID>>([])
        }
        let target = Target()
        let perform: @Sendable (Mailroom.Effect, EffectID) async throws -> Void = { _, id in
            while !target.isUp.load(ordering: .relaxed) { try await Task.sleep(for: .seconds(1)) }
            target.performed.withLock { _ = $0.insert(id) }
        }
        try await withCluster(of: failsOver ? 2 : 1) { nodes in
            async let first = nodes[0].host("mail", performing: perform) { Mailroom(actorSystem: $0) }
            let second = try await nodes.dropFirst().first?.host("mail", performing: perform) {
                Mailroom(actorSystem: $0)
            }
            let oldest = try await first
            let mail = second ?? oldest
            for _ in 0..<18 { _ = try await mail.sendLater(Self.part, inSeconds: 0) }
            while try await mail.group.status().timers > 6 { try await Task.sleep(for: .milliseconds(10)) }
            #expect(try await mail.requestCount == DeferredWork.effects.limitOfTimers)
            if failsOver { await nodes[0].leave() }

            target.isUp.store(true, ordering: .relaxed)
            while case let status = try await mail.group.status(), status.timers + status.outbox > 0 {
                try await Task.sleep(for: .milliseconds(10))
            }
            #expect(try await mail.requestCount == 18 * Self.part)
            #expect(target.performed.withLock(\.count) == 18 * Self.part)
        }
    }

    @Test("A method whose requests the macro cannot see loses no effect, and is refused from twice the limit on")
    func staysBounded() async throws {
        let cluster = ClusterFixture(size: 1)
        var nodes = try await cluster.found()
        let first = try await nodes[0].host("mail", performing: Self.stall) { Mailroom(actorSystem: $0) }
        for _ in 0..<17 { try await first.sendThroughExtension(Self.part) }
        nodes.append(try await cluster.join("b"))
        let second = try await nodes[1].host("mail", performing: Self.stall) { Mailroom(actorSystem: $0) }
        try await first.sendThroughExtensionLater(1)
        for mail in [first, second] {
            let error = await #expect(throws: LockstepError.self) { try await mail.sendThroughExtension(1) }
            #expect(error?.code == .outboxFull)
            #expect(try await mail.requestCount == 17 * Self.part)
            let status = try await mail.group.status()
            #expect(status.outbox == 17 * Self.part && status.timers == 1)
        }
        let hash = try await first.group.status(hashingState: true).stateHash
        #expect(try await second.group.status(hashingState: true).stateHash == hash)
        await leave(nodes)
    }

    @Test("A handler's effects are kept although the outbox has twice its limit")
    func keepsEffectsOfHandlers() async throws {
        try await withMailroom { mail in
            for _ in 0..<16 { try await mail.sendThroughExtension(Self.part) }
            try await mail.callRefusingMethod()
            while try await mail.requestCount == 16 * Self.part { try await Task.sleep(for: .milliseconds(1)) }
            #expect(try await mail.group.status().outbox == 16 * Self.part + 1)
        }
    }

    @Test("A caller in another process learns that a method has run before its request failed")
    func remoteFailure() throws {
        var failure = LockstepError(.encodingFailed, "An effect cannot be encoded.")
        failure.followsAnEffect = true
        let error = #expect(throws: LockstepError.self) { try EncodedOutcome(EncodedAnswer(failure: failure)).value }
        #expect(error?.mayHaveRun == true)
    }

    @Test("A value that cannot be encoded fails its own call and no later call")
    func reportsEncoding() async throws {
        try await withMailroom { mail in
            let ofEffect = await #expect(throws: LockstepError.self) { try await mail.sendTorn() }
            let ofTimer = await #expect(throws: LockstepError.self) { try await mail.fileTorn() }
            for error in [ofEffect, ofTimer] { #expect(error?.code == .encodingFailed && error?.mayHaveRun == true) }
            try await mail.send(1)
            #expect(try await mail.group.status().outbox == 1)
        }
    }
}
