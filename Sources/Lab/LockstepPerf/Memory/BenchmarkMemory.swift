import Lockstep
import LockstepConsole
import LockstepFabric
import LockstepProcessCluster

/// The location of the benchmark's own words, the same in the region of every member.
struct BenchmarkMemory: Sendable {
    /// The benchmark's words. Each has two cache lines, because processors prefetch the adjacent one.
    enum Word: Int, CaseIterable {
        /// The number of parts that this member has reached, and has begun.
        case arrived, started
        /// The bare ring of the first member.
        case ringStart, ringSize, written, consumed, ended
        /// The location of a member's pinned buffer, and the blocks that were written into it and taken from it.
        case blockAddress, blockKey, blocksWritten, blocksTaken
        /// The token, and how often it came back.
        case token, echo
        /// The plain connection to the first member, and the sum of the data that it has sent.
        case streamPort, writtenSum

        static let stride = 128
    }

    let rank: Int
    let count: Int
    private let incarnations: Set<UInt64>
    private let base: Int

    /// Allocates the words and, on the first member only, the ring if there is one.
    init(_ node: Node, ringBytes: Int = 0) async throws {
        let view = try await node.runOnPoller { _, view in view }
        rank = view.rank
        count = view.members.count
        incarnations = Set(view.members.map(\.incarnation))
        base = try node.allocate(Word.allCases.count * Word.stride)
        guard rank == 0, count > 1, ringBytes > 0 else { return }
        let ring = try node.allocate(ringBytes)
        try await node.runOnPoller(with: self) { words, _ in
            words.set(.ringStart, UInt64(ring))
            words.set(.ringSize, UInt64(ringBytes))
        }
    }

    /// Returns the offset of a word.
    func offset(of word: Word) -> Int { base + word.rawValue * Word.stride }

    /// Returns true if all initial members are in the view: a departed member's memory cannot be read.
    fileprivate func isComplete(in view: ClusterView) -> Bool {
        incarnations.isSubset(of: view.members.map(\.incarnation))
    }
}

extension Node {
    /// Does a part of a measurement on the poller, which does nothing else meanwhile.
    ///
    /// - Throws: An error if a member is gone, or the error of `body`.
    func runOnPoller<Value: Sendable>(
        with memory: BenchmarkMemory, _ body: @escaping @Sendable (BenchmarkWords, ClusterView) throws -> Value
    ) async throws -> Value {
        try await runOnPoller { fabric, view in
            Result {
                guard memory.isComplete(in: view) else {
                    throw ProgramFailure(
                        "A member is gone, without which nothing can be measured. See what it has said.")
                }
                return try body(BenchmarkWords(fabric, memory), view)
            }
        }.get()
    }
}

/// The benchmark's words, for code on the poller's thread.
struct BenchmarkWords {
    let fabric: any Fabric
    let memory: BenchmarkMemory
    let others: PeerSet

    init(_ fabric: any Fabric, _ memory: BenchmarkMemory) {
        self.fabric = fabric
        self.memory = memory
        others = PeerSet((0..<memory.count).filter { $0 != memory.rank }.map { Peer($0) })
    }

    /// Publishes a word of this member, and with it all earlier writes.
    func set(_ word: BenchmarkMemory.Word, _ value: UInt64) {
        let offset = memory.offset(of: word)
        fabric.region.storeReleasing(value, at: offset)
        fabric.push(offset..<offset + 8, to: others)
    }

    /// Reads a word of a member.
    func get(_ word: BenchmarkMemory.Word, of rank: Int) -> UInt64 {
        fabric.peerRegion(of: Peer(rank)).loadAcquiring(memory.offset(of: word))
    }

    /// True if the word of every member has reached a value.
    func all(_ word: BenchmarkMemory.Word, are value: UInt64) -> Bool {
        (0..<memory.count).allSatisfy { get(word, of: $0) >= value }
    }

    /// Wakes each of `peers` that sleeps.
    func wake(_ peers: PeerSet) { fabric.notify(peers, of: Doorbell.all) { true } }

    /// Sleeps until a condition holds; the member that makes it true wakes this one.
    func sleep(until isSo: () -> Bool) {
        while !isSo() { fabric.park(until: nil, unless: isSo) }
    }

    /// Returns at all members at about the same time.
    func startTogether(_ part: UInt64) {
        set(.started, part)
        wake(others)
        sleep { all(.started, are: part) }
    }
}
