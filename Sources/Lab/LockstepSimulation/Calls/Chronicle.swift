import Lockstep
import LockstepCollections

/// The group of simulated nodes: it keeps the number of each call, in their order.
@Replicated
distributed actor Chronicle {
    private var calls: [UInt64] = []
    /// A collection of which each call changes a few entries, so that snapshots are deltas. It is empty in a group in memory.
    private var pages = ReplicatedMap<UInt64, String>()
    /// The digest of `pages` after the last call; nil once a snapshot or a long call has come back damaged.
    private var pagesDigest: UInt64?
    /// A hook that acts on the process while it runs a call. A bad call ends the process.
    @Local private var run: @Sendable (_ call: UInt64, _ isBad: Bool) -> Void

    /// A hook that replaces one page in each call, and so can make this replica differ.
    @Local private var drift: @Sendable (_ page: String?) -> String?

    private static let driftingPage: UInt64 = 100
    private static let firstPages = ReplicatedMap(
        (0..<70).map { (key: UInt64($0), value: String(repeating: "-", count: 30)) })

    init(
        actorSystem: LockstepSystem, hasPages: Bool, drift: @escaping @Sendable (_ page: String?) -> String?,
        run: @escaping @Sendable (_ call: UInt64, _ isBad: Bool) -> Void
    ) {
        let pages = hasPages ? Self.firstPages : [:]
        self.run = run
        pagesDigest = pages.digest
        self.pages = pages
        self.drift = drift
        self.actorSystem = actorSystem
    }

    /// Returns the position of the call, from 1.
    distributed func add(_ call: UInt64) -> Int {
        run(call, false)
        calls.append(call)
        let isIntact = pagesDigest == pages.digest
        if !pages.isEmpty {
            pages[call % 90] = "\(call)"
            pages[70 + call * 7 % 20] = nil
        }
        if let page = drift(pages[Self.driftingPage]) { pages[Self.driftingPage] = page }
        pagesDigest = isIntact ? pages.digest : nil
        return calls.count
    }

    /// Adds a call that is too long for the ring.
    distributed func add(_ call: UInt64, padding: [UInt8]) -> Int {
        if padding != Self.padding(of: call) { pagesDigest = nil }
        return add(call)
    }

    /// Returns the bytes that make a call take two to six parts.
    static func padding(of call: UInt64) -> [UInt8] {
        (0..<1000 + call * 997 % 4000).map { UInt8(truncatingIfNeeded: $0 / 251 &+ call) }
    }

    /// Adds a call that the old build cannot decode.
    distributed func add(novel call: NovelCall) -> Int { add(call.number) }

    /// Ends each process that runs it.
    distributed func fail(_ call: UInt64) -> Int {
        run(call, true)
        calls.append(call)
        return calls.count
    }

    /// Returns the calls in their order. A damaged state has only the call 0, which no caller has made.
    @Query
    distributed func all() -> [UInt64] { pagesDigest == pages.digest ? calls : calls.map { _ in 0 } }
}

/// An argument that only the new build decodes. Nodes with even incarnations run the old one.
struct NovelCall: Codable {
    struct Unknown: Error {}

    let number: UInt64
    private let padding: [UInt8]

    /// The build of the simulated process that runs: 0 for the old one.
    static var build: UInt64 { (SimulatedProcess.current?.seed ?? 1) % 2 }

    init(_ number: UInt64) {
        padding = number % 3 == 0 ? Chronicle.padding(of: number) : []
        self.number = number
    }

    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        number = try fields.decode(UInt64.self, forKey: .number)
        padding = try fields.decode([UInt8].self, forKey: .padding)
        // Schema discovery decodes 0, so both builds have the same schema.
        if number > 0, Self.build == 0 { throw Unknown() }
    }
}
