import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("The delays of members")
struct DelayTallyTests {
    private static let millisecond: Int64 = 1_000_000
    private var tally = DelayTally(LagLimits())
    private var time: Int64 = 0

    /// Lets some members stand still for some milliseconds, and returns the faults at the end of that pause.
    @discardableResult
    private mutating func pause(_ members: [UInt64], for length: Int64) -> [UInt64: DelayTally.Fault] {
        let start = time + Self.millisecond
        for age in stride(from: 20 * Self.millisecond, through: length * Self.millisecond, by: 10_000_000) {
            time = start + age
            for member in members { tally.note(wait: age, standstill: age, for: member, at: time) }
        }
        return tally.faults(at: time)
    }

    @Test("A member is slow after four syncs of 200 ms, and no longer after three good seconds")
    mutating func slowDisk() {
        let verdicts = (0..<4).map { _ in pause([1], for: 200) }
        #expect(verdicts == [[:], [:], [:], [1: .slow]])
        let later = tally.faults(at: time + 3000 * Self.millisecond)
        #expect(later.isEmpty)
    }

    @Test("One pause is no fault until it has lasted a second", arguments: [(990, false), (1000, true)])
    mutating func onePause(length: Int64, isStuck: Bool) {
        let faults = pause([1], for: length)
        #expect(faults == (isStuck ? [1: .stuck] : [:]))
        let afterMoving = tally.faults(at: time + Self.millisecond)
        #expect(afterMoving.isEmpty)
    }

    @Test("A member is stuck although a view change interrupts its standstill")
    mutating func acrossViews() {
        pause([1], for: 900)
        let faults = pause([1], for: 500)
        #expect(faults == [1: .stuck])
    }

    @Test("The delays of a member that loads a state count neither then nor afterwards, and its later delays do")
    mutating func loadingMember() {
        for _ in 0..<10 { pause([1], for: 200) }
        tally.excuse(at: time) { $0 == 1 }
        let whileLoading = tally.faults(at: time)
        let afterwards = (0..<15).map { _ in pause([1], for: 200) }
        #expect(whileLoading.isEmpty)
        #expect(afterwards == Array(repeating: [:], count: 14) + [[1: .slow]])
    }

    @Test("A member that loads a state can be stuck")
    mutating func stuckWhileLoading() {
        pause([1], for: 1000)
        tally.excuse(at: time) { $0 == 1 }
        let faults = tally.faults(at: time)
        #expect(faults == [1: .stuck])
    }

    @Test("A member that lags half as often as a slow sender gets no complaint")
    mutating func worstOnly() {
        for _ in 0..<10 {
            pause([1], for: 100)
            pause([1, 2], for: 100)
        }
        let faults = tally.faults(at: time)
        #expect(faults == [1: .slow])
    }
}
