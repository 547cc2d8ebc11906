import Lockstep

/// The group of simulated nodes: it keeps the number of each call, in their order.
@Replicated
distributed actor Chronicle {
    private var calls: [UInt64] = []
    /// A hook that acts on the process while it runs a call. A bad call ends the process.
    @Local private var run: @Sendable (_ call: UInt64, _ isBad: Bool) -> Void

    init(actorSystem: LockstepSystem, run: @escaping @Sendable (_ call: UInt64, _ isBad: Bool) -> Void) {
        self.run = run
        self.actorSystem = actorSystem
    }

    /// Returns the position of the call, from 1.
    distributed func add(_ call: UInt64) -> Int {
        run(call, false)
        calls.append(call)
        return calls.count
    }

    /// Adds a call that the old build cannot decode.
    distributed func add(novel call: NovelCall) -> Int { add(call.number) }

    /// Ends each process that runs it.
    distributed func fail(_ call: UInt64) -> Int {
        run(call, true)
        calls.append(call)
        return calls.count
    }

    @Query
    distributed func all() -> [UInt64] { calls }
}

/// An argument that only the new build decodes. Nodes with even incarnations run the old one.
struct NovelCall: Codable {
    struct Unknown: Error {}

    let number: UInt64

    /// The build of the simulated process that runs: 0 for the old one.
    static var build: UInt64 { (SimulatedProcess.current?.seed ?? 1) % 2 }

    init(_ number: UInt64) { self.number = number }

    init(from decoder: any Decoder) throws {
        number = try decoder.container(keyedBy: CodingKeys.self).decode(UInt64.self, forKey: .number)
        // Schema discovery decodes 0, so both builds have the same schema.
        if number > 0, Self.build == 0 { throw Unknown() }
    }
}
