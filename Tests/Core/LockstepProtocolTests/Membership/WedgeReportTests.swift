import LockstepFabric
import LockstepSimulation
import Testing

@testable import LockstepProtocol

@Suite("Wedge reports")
struct WedgeReportTests {
    private func report(groups: Int, members: PeerSet = PeerSet(bits: 7)) -> WedgeReport {
        WedgeReport(
            receivedAtWedge: (0..<groups).map {
                ReceivedAtWedge(group: $0, members: members, position: UInt64($0) * 3)
            },
            holders: (0..<groups).map { StateHolders(group: $0, known: PeerSet(bits: 1), possible: PeerSet(bits: 6)) })
    }

    @Test("A wedge report is read as it was written", arguments: [0, 1, 3, 4, 5, 1000])
    func isReadAsItWasWritten(groups: Int) throws {
        let written = report(groups: groups)
        #expect(try #require(WedgeReport(words: written.words)) == written)
    }

    @Test("A wedge report of 10,000 groups fits a membership row, also if each group has replicas of its own")
    func ofAllGroupsFitsIntoARow() {
        let sets = (0..<10_000).map { PeerSet(bits: UInt64($0) + 1) }
        let written = WedgeReport(
            receivedAtWedge: sets.indices.map { ReceivedAtWedge(group: $0, members: sets[$0], position: 1) },
            holders: sets.indices.map { StateHolders(group: $0, known: sets[$0], possible: PeerSet()) })
        let layout = MembershipLayout(start: 0, groupsMax: sets.count)
        let memory = SimulatedMemory(size: layout.size)
        var row = OwnMembershipRow(layout: layout, region: memory.region)
        row.write(written.words, to: \.report, number: 0, of: 1)
        let decision = Array(repeating: UInt64.max, count: layout.capacity)
        row.write(decision, to: \.decision, number: 0, of: 1)
        row.write(proposal: decision, 1, of: 0, besideTheLast: false)
        withExtendedLifetime(memory) { #expect(row.reader.slot(1).report == written) }
    }

    @Test("A wedge report that is cut or has an impossible count is rejected")
    func isNothingIfItIsDamaged() {
        let written = report(groups: 9)
        let words = written.words
        // The holders follow three words and nine groups. A report may have no holders.
        let holdersStart = 12
        let countIndices = [0, 2, holdersStart + 2]
        for count in words.indices where count != holdersStart {
            #expect(WedgeReport(words: Array(words.prefix(count))) == nil, "\(count) words")
        }
        for index in words.indices {
            var damaged = words
            damaged[index] = .max
            let read = WedgeReport(words: damaged)
            #expect(read != written, "word \(index)")
            if countIndices.contains(index) { #expect(read == nil, "word \(index)") }
        }
    }
}
