import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("Ring memory across views")
struct RingPlacesTests {
    /// Lets views begin, each without some members, and returns the place of each.
    private func enter(_ places: inout RingPlaces, leftOut: [Set<UInt64>]) -> [Int] {
        leftOut.map { members in
            places.enter(leftOut: members)
            return places.present
        }
    }

    @Test("Views alternate between two rings while no living member is removed")
    func takesTurnsWhileMembersOnlyComeAndDie() {
        var places = RingPlaces()
        #expect(enter(&places, leftOut: [[], [], [], []]) == [1, 0, 1, 0])
        #expect(!places.isCopied)
    }

    @Test("A ring is not reused while a removed member may still read it")
    func isNotUsedAgainWhileAFormerMemberMayReadIt() {
        var places = RingPlaces()
        #expect(enter(&places, leftOut: [[], [7], [], [8], []]) == [1, 2, 3, 2, 3])
        #expect(places.isCopied && places.waitsFor == [7])
        places.noteEnd(of: 7)
        #expect(places.wantsView)
        #expect(enter(&places, leftOut: [[], [], []]) == [0, 1, 0])
    }

    @Test("A view that reuses the rings is requested once all removed members have ended")
    func isUsedAgainOnceAllFormerMembersHaveEnded() {
        var places = RingPlaces()
        #expect(enter(&places, leftOut: [[7, 8]]) == [2])
        places.noteEnd(of: 7)
        #expect(!places.wantsView)
        places.noteEnd(of: 8)
        #expect(places.wantsView)
    }
}
