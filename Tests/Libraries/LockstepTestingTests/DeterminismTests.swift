import Foundation
import Lockstep
import LockstepTesting
import Testing

/// An actor that depends only on its replicated state, except in the methods after `add`.
@Replicated
distributed actor Memory {
    private var values: [String: [Int]] = [:]
    private var last: UUID?
    private var draws = 0
    @Local private var hits = 0

    distributed func add(_ value: Int, to name: String) -> Int {
        values[name, default: []].append(value)
        last = context.uuid()
        draws = Int.random(in: 0...1000, using: &context.random)
        hits += 1
        return values[name, default: []].count
    }

    /// Lets local state decide replicated state, which an update must not do.
    distributed func leak() { draws = hits }

    // The macro rejects these dependencies only where it sees them, and it does not see into helpers.
    distributed func noteDay() { draws = today() }
    distributed func noteHash() { draws = hashed("seed") }
    distributed func reset() { draws = 0 }
    distributed func refuse() throws { throw Refusal(names: Set(values.keys)) }
    distributed func names() -> [String] { keys(of: values) }
    distributed func failInTheFuture(of day: Int) { precondition(today() <= day + 1, "the licence has ended") }
}

struct Refusal: Error { let names: Set<String> }

private func today() -> Int { Int(Date().timeIntervalSince1970) / 86_400 }
private func hashed(_ text: String) -> Int { text.hashValue }
private func keys(of values: [String: [Int]]) -> [String] { Array(values.keys) }

@Suite("The determinism check", .timeLimit(.minutes(1)))
struct DeterminismTests {
    @Test("The determinism check accepts an actor that depends only on its state")
    func deterministicActorIsAccepted() async throws {
        try await checkDeterminism(of: { Memory(actorSystem: $0) }) { memory in
            for value in 0..<100 { _ = try await memory.add(value, to: "name \(value % 50)") }
            await #expect(throws: Refusal.self) { try await memory.refuse() }
        }
    }

    @Test("The determinism check detects a dependency on data outside the snapshot")
    func dataOutsideTheSnapshotIsDetected() async throws {
        let error = await #expect(throws: DeterminismError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { memory in
                for value in 0..<50 {
                    _ = try await memory.add(value, to: "x")
                    try await memory.leak()
                }
            }
        }
        #expect(error?.description.contains("\"draws\"") == true, "\(String(describing: error))")
    }

    @Test("The determinism check detects a dependency on the date or on `hashValue`", arguments: [true, false])
    func otherProcessDiffers(usesDate: Bool) async throws {
        let error = await #expect(throws: DeterminismError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { memory in
                try await usesDate ? memory.noteDay() : memory.noteHash()
            }
        }
        #expect(error?.description.hasPrefix(#"After update 1, the replica "c" differs in "draws"."#) == true)
    }

    @Test("The determinism check detects a result that depends on the order of a dictionary")
    func resultDiffers() async throws {
        let error = await #expect(throws: DeterminismError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { memory in
                for value in 0..<50 { _ = try await memory.add(value, to: "\(value)") }
                _ = try await memory.names()
            }
        }
        #expect(error?.description.contains("differs in the result.") == true, "\(String(describing: error))")
    }

    @Test("The determinism check detects a difference that later updates of a pipeline overwrite")
    func passingDifference() async throws {
        let error = await #expect(throws: DeterminismError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { memory in
                _ = try await memory.pipeline.noteDay()
                for _ in 0..<200 { _ = try await memory.pipeline.reset() }
                try await memory.reset()
            }
        }
        #expect(error?.description.contains("\"draws\"") == true, "\(String(describing: error))")
    }

    @Test("The determinism check reports an update that ends only the second process")
    func secondProcessEnds() async throws {
        let error = await #expect(throws: DeterminismError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { try await $0.failInTheFuture(of: today()) }
        }
        #expect(error?.description.contains("the licence has ended") == true, "\(String(describing: error))")
        // Swift's backtracer, which prints this text, would delay the report by as long as it takes to read this program's symbols.
        #expect(error?.description.contains("Backtracing from") == false, "\(String(describing: error))")
    }

    @Test("A closure that captures a variable is checked in this process, if the test asks for that")
    func capturingClosure() async throws {
        let name = "name \(Int.random(in: 0..<9))"
        let make: @Sendable (LockstepSystem) -> Memory = { system in
            precondition(!name.isEmpty)
            return Memory(actorSystem: system)
        }
        let error = await #expect(throws: DeterminismError.self) { try await checkDeterminism(of: make) { _ in } }
        #expect(error?.description.contains("`inSecondProcess: false`") == true)
        try await checkDeterminism(of: make, inSecondProcess: false) { _ = try await $0.add(1, to: name) }
    }

    @Test("The determinism check rethrows its closure's error")
    func checkRethrowsItsClosuresError() async throws {
        await #expect(throws: CancellationError.self) {
            try await checkDeterminism(of: { Memory(actorSystem: $0) }) { _ in throw CancellationError() }
        }
    }
}
