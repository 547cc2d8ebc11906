import Foundation
@_spi(Services) import Lockstep
import LockstepCoreTesting
import Testing

/// Rolls dice, and records the values of its context.
@Replicated
distributed actor Dice {
    struct Note: Codable, Sendable, Hashable {
        let number: Int
        let id: UUID
        let time: Timestamp
        let version: UInt64
        let caller: String
    }

    private var notes: [Note] = []

    distributed func roll() -> Note {
        let note = Note(
            number: Int.random(in: 1...1_000_000, using: &context.random), id: context.uuid(), time: context.now,
            version: context.version, caller: context.caller.name
        )
        notes.append(note)
        return note
    }

    distributed func roll(in seconds: Double) -> Date {
        timer(at: context.date + seconds).roll()
        return context.date + seconds
    }

    @Query
    distributed func all() -> [Note] { notes }

    @Query
    distributed func last() -> UInt64 { context.version }
}

@Suite("The context of an update", .timeLimit(.minutes(1)))
struct UpdateContextTests {
    @Test("An update sees the same time, random numbers and IDs on every replica")
    func isTheSameOnEveryReplica() async throws {
        try await withDice { dice in
            var rolled: [Dice.Note] = []
            for call in 0..<60 { rolled.append(try await dice[call % 3].roll()) }
            for handle in dice { #expect(try await handle.all() == rolled) }
            #expect(Set(rolled.map(\.number)).count > 50 && Set(rolled.map(\.id)).count == 60)
            #expect(rolled.map(\.version) == Array(1...60))
            #expect(rolled.prefix(3).map(\.caller) == ["a", "b", "c"])
            #expect(zip(rolled, rolled.dropFirst()).allSatisfy { $0.time <= $1.time })
            #expect(try await dice[1].last() == 60)
            let hashes = try await [dice[0].group.stateHash(), dice[2].group.stateHash()]
            #expect(hashes[0] == hashes[1])
        }
    }

    @Test("An update's unique IDs have the form of version 4 UUIDs")
    func givesIdentifiersInTheFormOfUUIDs() async throws {
        try await withDice { dice in
            for _ in 0..<20 {
                let id = try await dice[0].roll().id.uuidString.lowercased()
                #expect(id.wholeMatch(of: /[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}/) != nil)
            }
        }
    }

    @Test("A timer for a date runs at that date or later, and a timer for a far date waits")
    func timersAtDates() async throws {
        try await withDice { dice in
            _ = try await dice[0].roll(in: .infinity)
            _ = try await dice[0].roll(in: -.infinity)
            let due = try await dice[0].roll(in: 0.05)
            try await dice[0].group.wait { $0.all().count >= 2 }
            #expect(Date(try await dice[0].all()[1].time) >= due)
            #expect(try await dice[0].group.status().timers == 1)
        }
    }

    private func withDice(_ body: ([Dice.Handle]) async throws -> Void) async throws {
        try await withCluster(of: 3) { nodes in
            try await body(try await hostEverywhere("dice", on: nodes) { Dice(actorSystem: $0) })
        }
    }
}
