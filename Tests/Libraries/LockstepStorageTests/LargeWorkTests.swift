import Glibc
import LockstepStorage
import LockstepTesting
import Synchronization
import Testing

private let isLoadHeld = Atomic(false)
private let hasLoadBegun = Atomic(false)

@Replicated
distributed actor Sink {
    /// Stands for a state that takes long to load.
    struct Total: Codable {
        var bytes = 0

        init() {}

        init(from decoder: any Decoder) throws {
            bytes = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .bytes)
            while bytes > 0, isLoadHeld.load(ordering: .relaxed) {
                hasLoadBegun.store(true, ordering: .relaxed)
                usleep(10_000)
            }
        }
    }

    private var total = Total()

    distributed func take(_ blob: Blob) { total.bytes += blob.count }
    @Query distributed func bytes() -> Int { total.bytes }
}

@Replicated
distributed actor Canvas {
    private var tiles = StoredMap<Int, [UInt8]>(countingEntries: true)

    distributed func paint(_ keys: Range<Int>, _ color: UInt8, undoing: Bool) {
        let former = tiles
        for key in keys { tiles[key] = Array(repeating: color, count: 1 << 20) }
        if undoing { tiles = former }
    }

    @Query distributed func colors() -> [UInt8] { tiles.values.map { $0[0] } }
    @Query distributed func count() -> Int? { tiles.entryCount }
}

@Replicated
distributed actor Heap {
    private var bytes: [UInt8] = []

    distributed func fill(_ count: Int) { bytes = Array(repeating: 1, count: count) }
    @Query distributed func count() -> Int { bytes.count }
}

@Suite("Work that exceeds a buffer", .timeLimit(.minutes(2)))
struct LargeWorkTests {
    @Test("An update whose changes exceed their memory can still be undone")
    func undoAfterSpill() async throws {
        try await withTestCluster(of: 1, durable: true) { cluster in
            let canvas = try await cluster.host("canvas") { Canvas(actorSystem: $0) }
            try await canvas["a"].paint(0..<2, 1, undoing: false)
            try await canvas["a"].paint(1..<70, 2, undoing: true)
            try await canvas["a"].group.takeSnapshot()
            try await cluster.restart()
            #expect(try await canvas["a"].colors() == [1, 1])
            #expect(try await canvas["a"].count() == 2)
        }
    }

    @Test("The past of a state in memory is refused if a second copy does not fit, and the present goes on")
    func largePast() async throws {
        var options = GroupOptions(durability: .everyMember)
        options.allowedAtMemoryLimit = ["fill"]
        try await withTestCluster(of: 1, durable: true) {
            $0.memoryLimitBytes = 1 << 20
        } _: { cluster in
            let heap = try await cluster.host("heap", options: options) { Heap(actorSystem: $0) }
            try await heap["a"].fill(8 << 20)
            let version = try await heap["a"].group.takeSnapshot()
            try await heap["a"].fill(9 << 20)
            let error = await #expect(throws: LockstepError.self) { try await heap["a"].at(version: version).count() }
            #expect(error?.code == .overloaded && error?.message.contains("a second copy") == true)
            #expect(try await heap["a"].count() == 9 << 20)
        }
    }

    @Test("A newcomer gets the updates that it has dropped during its load")
    func furtherRound() async throws {
        try await withTestCluster(of: 3, durable: true) { cluster in
            let sink = try await cluster.host("sink") { Sink(actorSystem: $0) }
            let blob = Blob([UInt8](repeating: 1, count: 1 << 20))
            try await sink["c"].take(blob)
            try await sink["c"].group.takeSnapshot()
            try await cluster.crash(["c"])
            isLoadHeld.store(true, ordering: .relaxed)
            async let start: Void = cluster.start(["c"])
            defer { isLoadHeld.store(false, ordering: .relaxed) }
            while !hasLoadBegun.load(ordering: .relaxed) { try await Task.sleep(for: .milliseconds(10)) }
            for _ in 1..<20 { try await sink["a"].take(blob) }
            isLoadHeld.store(false, ordering: .relaxed)
            try await start
            #expect(try await sink["c"].bytes() == 20 << 20)
        }
    }
}
