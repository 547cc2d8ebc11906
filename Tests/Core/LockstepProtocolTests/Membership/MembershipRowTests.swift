import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("Membership rows")
struct MembershipRowTests {
    @Test("A new peer is sent the written words of a row, and not its megabyte of unused room")
    func sendsWrittenWords() {
        let layout = MembershipLayout(start: 0)
        let own = SimulatedMemory(size: layout.size)
        let copy = SimulatedMemory(size: layout.size)
        var row = OwnMembershipRow(layout: layout, region: own.region)
        row.begin(1)
        row.write([1, 2, 3], to: \.report, number: 0, of: 1)
        let ranges = row.everything(near: 1)
        for offset in ranges.flatMap({ stride(from: $0.lowerBound, to: $0.upperBound, by: 8) }) {
            copy.region.store(own.region.load(offset), at: offset)
        }
        #expect(layout.slot(1).report.read(key: .init(view: 1, number: 0), from: copy.peerRegion) == [1, 2, 3])
        #expect(ranges.map(\.count).reduce(0, +) < 1024)
        withExtendedLifetime((own, copy)) {}
    }
}
