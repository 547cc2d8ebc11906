import LockstepFabric
import Testing

@testable import Lockstep
@testable import LockstepEngine

@Suite("Quarantines")
struct QuarantineTableTests {
    private enum Event { case joins, isSlow, isSilent }

    private var book = QuarantineTable()

    /// Applies an event of the node "c", and returns the seconds of its quarantine; nil if it has none.
    @discardableResult
    private mutating func note(_ event: Event, at second: Int64, hasRejoined: Bool = true) -> Int64? {
        var traits = NodeTraits()
        traits.hasRejoined = hasRejoined
        let member = ClusterView.Member(
            name: "c", rank: 2, incarnation: 3, processID: 1, traits: traits, regionSize: 0, peer: Peer(2))
        let time = Duration.seconds(second).nanoseconds
        let change = ClusterView.Change(
            time: Timestamp(nanoseconds: time), joined: event == .joins ? [member] : [], left: [], failed: [],
            silent: event == .isSilent ? [member] : [], slow: event == .isSlow ? [member] : [])
        book.note(change, countsSilence: true)
        return book.quarantines(at: time, first: Duration.seconds(10).nanoseconds).first?.remaining.components.seconds
    }

    @Test("A quarantine doubles up to ten minutes, and ten minutes as a member reset it")
    mutating func doubling() {
        var lengths: [Int64?] = []
        for round: Int64 in 1...8 {
            lengths.append(note(.isSlow, at: 1000 * round))
            note(.joins, at: 1000 * round + 900)
        }
        lengths.append(note(.isSlow, at: 9500))
        #expect(lengths == [10, 20, 40, 80, 160, 320, 600, 600, 10])
    }

    @Test(
        "A second silence leads to a quarantine only within a minute, and without a restart",
        arguments: [(59, true, true), (61, true, false), (59, false, false)])
    mutating func silence(second: Int64, hasRejoined: Bool, isKeptOut: Bool) {
        let first = note(.isSilent, at: 0)
        note(.joins, at: 1)
        let next = note(.isSilent, at: second, hasRejoined: hasRejoined)
        #expect(first == nil)
        #expect(next == (isKeptOut ? 10 : nil))
    }
}
