import Lockstep
import LockstepFabric
import LockstepSettings
import LockstepTestSupport
import Testing

@testable import LockstepCommand

@Suite("The doctor's test between two hosts", .timeLimit(.minutes(2)))
struct PeerTrialTests {
    @Test("Both doctors report a network on which counters overtake their data", arguments: [nil, 0, 1] as [Int?])
    func order(reorderingRank: Int?) async throws {
        let copies = try (0..<2).map { _ in try RegionCopy(size: WriteTrial.byteCount) }
        @Sendable func grades(at rank: Int) async throws -> [Finding.Grade] {
            let result: Result<[Finding.Grade], any Error> = await BlockingThread.value(named: "doctor") {
                Result {
                    let fabric = try CopyingFabric(rank: rank, copies, reorders: rank == reorderingRank)
                    let trial = WriteTrial(fabric: fabric, rank: rank, start: 0)
                    return [try PeerTrial.size(in: trial).grade, try PeerTrial.order(in: trial, nanoseconds: 0).grade]
                }
            }
            return try result.get()
        }
        async let first = grades(at: 0)
        let second = try await grades(at: 1)
        let expected: [Finding.Grade] = reorderingRank == nil ? [.good, .good] : [.bad, .bad]
        #expect(try await first == expected)
        #expect(second == expected)
    }

    @Test("A doctor stops waiting for a host that does not answer")
    func stall() throws {
        let copies = try (0..<2).map { _ in try RegionCopy(size: WriteTrial.byteCount) }
        let fabric = try CopyingFabric(rank: 0, copies, reorders: false)
        let trial = WriteTrial(fabric: fabric, rank: 0, start: 0, timeout: 1_000_000)
        #expect(throws: WriteTrial.Stall.self) { try PeerTrial.size(in: trial) }
    }

    @Test("A doctor without the requested device gives a bad finding")
    func noDevice() async throws {
        let settings = NodeSettings(environment: ["LOCKSTEP_FABRIC": "verbs:nobody"])
        let findings = try await PeerTrial(listen: "127.0.0.1:1", peer: "127.0.0.1:2", settings: settings).run()
        #expect(findings.map(\.grade) == [.bad])
        #expect(findings.first?.fix?.contains("no RDMA") == true)
    }
}

/// A fabric that copies each push at once. If it reorders, a long push arrives only with the next long push.
private final class CopyingFabric: Fabric {
    private let own: RegionCopy
    private let copies: [RegionCopy]
    private let rank: Int
    private let reorders: Bool
    private var held: (offset: Int, bytes: [UInt8])?

    init(rank: Int, _ copies: [RegionCopy], reorders: Bool) throws {
        own = try RegionCopy(size: WriteTrial.byteCount)
        self.copies = copies
        self.rank = rank
        self.reorders = reorders
    }

    var region: Region { own.region }

    func peerRegion(of peer: Peer) -> PeerRegion { copies[peer.index].peerRegion }

    func push(_ range: Range<Int>, to peers: PeerSet, on partition: Int) {
        var arriving: (offset: Int, bytes: [UInt8])? = (range.lowerBound, Array(region.bytes(range)))
        if reorders, range.count > 4096 { swap(&arriving, &held) }
        guard let write = arriving else { return }
        write.bytes.withUnsafeBytes { copies[rank].region.storeWords($0, at: write.offset) }
    }

    func notify(
        _ peers: PeerSet, of doorbell: Int, on partition: Int, delaying patient: PeerSet,
        wakingWhen isNeeded: () -> Bool
    ) {}

    func takeDoorbells(_ body: (Int) -> Void) {}

    func park(until deadline: @autoclosure () -> Int64?, unless hasWork: () -> Bool) {}
}
