import Distributed
import Lockstep
import LockstepTesting
import Synchronization
import Testing

private let dayCount = Atomic(0)

enum Weekday: Codable, Sendable {
    case monday, tuesday

    static var today: Weekday { dayCount.load(ordering: .relaxed) == 0 ? .monday : .tuesday }
}

@Replicated
distributed actor Timetable {
    private var days: [Weekday] = []

    distributed func plan(on day: Weekday = .monday) { days.append(day) }

    distributed func record(on day: Weekday = .today) { days.append(day) }

    @Query distributed func recorded() -> [Weekday] { days }
}

@Suite("Defaults that are spelled as members", .timeLimit(.minutes(1)))
struct MemberDefaultTests {
    @Test(
        "A replay keeps the value that a computed default had at its call, and an old call gets an enum case as the default"
    )
    func computedAndConstant() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let timetable = try await cluster.host("timetable") { Timetable(actorSystem: $0) }
            try await timetable["a"].record()
            dayCount.store(1, ordering: .relaxed)
            try await cluster.restart()
            try await timetable["a"].record()
            try await timetable["a"].group.update(ActorSchema.number(of: "plan()")) { _ in } as Void
            #expect(try await timetable["a"].recorded() == [.monday, .tuesday, .monday])
        }
    }
}
