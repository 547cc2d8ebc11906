import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("The lag watch")
struct LagWatchTests {
    /// Each member's received count at a time, and the members that lag then: the place, by how much, for how long.
    private typealias Step = (received: [UInt64], now: Int64, lags: [[Int64]])

    @Test("The lag watch reports which members lag, how far and for how long")
    func lagWatchReportsLaggingMembers() {
        let steps: [Step] = [
            ([0, 0, 0], 10, []),
            // One is ahead.
            ([5, 0, 0], 20, [[1, 5, 0], [2, 5, 0]]),
            ([5, 5, 0], 30, [[2, 5, 10]]),
            // A member that makes no progress has lagged since the same time, however much more arrives.
            ([9, 9, 0], 50, [[2, 9, 30]]),
            ([9, 9, 4], 60, [[2, 5, 40]]),
            // The member has closed its first gap and has a new one, so its lag starts again.
            ([12, 12, 5], 70, [[2, 7, 0]]),
            ([12, 12, 5], 75, [[2, 7, 5]]),
            ([12, 12, 12], 80, []),
            // The last comes first.
            ([12, 20, 15], 90, [[0, 8, 0], [2, 5, 0]]),
            ([20, 20, 15], 91, [[2, 5, 1]]),
        ]
        var watch = LagWatch()
        for (received, now, lags) in steps {
            watch.note(received, at: now)
            #expect(watch.lags(at: now).map { [Int64($0.member), Int64($0.positions), $0.nanoseconds] } == lags)
        }
    }

    @Test("A lag's duration runs until the time of the request")
    func countsTheTimeUntilItIsAsked() {
        var watch = LagWatch()
        watch.note([3, 1], at: 100)
        #expect(watch.lags(at: 250).map(\.nanoseconds) == [150])
    }

    @Test("The lag watch reports nothing without data or with one member")
    func lagWatchIsEmptyWithoutData() {
        #expect(LagWatch().lags(at: 5).isEmpty)
        var watch = LagWatch()
        watch.note([7], at: 1)
        #expect(watch.lags(at: 5).isEmpty)
    }
}

@Suite("Sets of group indices")
struct GroupIndexSetTests {
    @Test("A group set holds each group once, in insertion order")
    func holdsEachGroupOnceInTheOrderInWhichTheyCame() {
        var set = GroupIndexSet()
        set.grow(to: 5)
        for groupIndex in [3, 1, 3, 4, 1, 0] { set.insert(groupIndex) }
        #expect(Array(set) == [3, 1, 4, 0])
    }

    @Test("A group set ignores groups beyond its capacity")
    func takesNoGroupThatItHasNoRoomFor() {
        var set = GroupIndexSet()
        set.insert(0)
        set.grow(to: 2)
        set.grow(to: 1)
        set.insert(1)
        set.insert(2)
        #expect(Array(set) == [1])
    }

    @Test("A removed group can be inserted again")
    func removedGroupCanBeInsertedAgain() {
        var set = GroupIndexSet()
        set.grow(to: 4)
        for groupIndex in 0..<4 { set.insert(groupIndex) }
        set.keep { $0 % 2 == 1 }
        #expect(Array(set) == [1, 3])
        set.insert(0)
        set.insert(3)
        #expect(Array(set) == [1, 3, 0])
        set.removeAll()
        #expect(Array(set).isEmpty)
        set.insert(3)
        #expect(Array(set) == [3])
    }
}
