import Lockstep
import LockstepCoreTesting
import LockstepSimulation
import Testing

@testable import LockstepLog

@Suite("The long files of a snapshot")
struct LongFileTests {
    @Test("A database file and a layer take one sync for each 8 MiB, and one at their end")
    func syncs() throws {
        let process = SimulatedDisk.Process()
        let disk = SimulatedDisk(SimulatedDirectory("/log", random: SharedRandom(SeededRandom(seed: 1))), in: process)
        let empty = Manifest(owner: LogOwner(cluster: "test", node: "a"), identity: 1)
        let store = try LogStore(disk, .create(empty), coding: .wire, segmentBytes: 1 << 14)
        let database = try DatabaseFile.Writer(named: "1.blob", identity: 1, in: store)
        let layer = try store.makeSnapshot(at: LogPosition(), over: [])
        var syncs = 0
        process.willAccess = { isSync in if isSync { syncs += 1 } }
        let piece = [UInt8](repeating: 7, count: 1 << 20)

        for _ in 0..<9 { try database.append(piece) }
        try database.finish()
        #expect(syncs == 2)

        syncs = 0
        for _ in 0..<9 { try layer.append(piece) }
        try layer.finish()
        // A layer also syncs its directory.
        #expect(syncs == 3)
    }
}
