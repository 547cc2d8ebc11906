import CLockstep
import Testing

@testable import Lockstep
@testable import LockstepEngine
@testable import LockstepFixtures

@Suite("Timer and outbox state")
struct EffectStateTests {
    /// The time of the updates and on the monotonic clock alike.
    private let start: Int64 = 1

    private func atStart<Result>(_ body: () throws -> Result) rethrows -> Result {
        lockstep_simulate_time(start)
        defer { lockstep_simulate_time(0) }
        return try body()
    }

    private func effects(timers: Int, outbox: Int) -> Effects {
        var effects = Effects()
        for number in 0..<timers {
            // Later ones are due earlier.
            let timer = Timers.Timer(
                EncodedCall(method: 0, arguments: [UInt8(number % 256)]),
                due: Timestamp(nanoseconds: Int64(timers - number)))
            atStart {
                effects.timers.set(timer, at: place(number), present: Timestamp(nanoseconds: start))
            }
        }
        for number in 0..<outbox {
            let place = place(timers + number)
            let call = Outbox.Call(
                place: place, incarnation: 0, time: 0, type: "A", isOfRuntime: false,
                call: EncodedCall(method: 7, arguments: [1]))
            if number % 3 == 0 {
                effects.outbox.add(PendingEffect([1], turn: .now), at: place)
            } else {
                effects.outbox.add(call, to: GroupID("\(number % 3)"))
            }
        }
        _ = effects.forwarded.note(origin, upTo: place(4), [failure])
        return effects
    }

    private var origin: ForwardedCalls.Origin { ForwardedCalls.Origin(id: EffectID(group: "other", place: place(4))) }
    private var failure: PlacedOutcome { PlacedOutcome(place: place(4), outcome: EncodedOutcome(reason: "no")) }

    private func place(_ number: Int) -> EffectID.Place {
        EffectID.Place(version: UInt64(number / 10), index: number % 10)
    }

    private func hash(_ effects: Effects) -> UInt64 {
        var hasher = StateHasher()
        effects.hash(into: &hasher)
        return hasher.finalize()
    }

    private func restored(_ effects: Effects) throws -> Effects {
        var writer = StateWriter()
        effects.write(to: &writer)
        let bytes = try writer.finish().encoded()
        var restored = try Effects(from: StateReader(bytes))
        atStart { restored.timers.plan(from: Timestamp(nanoseconds: start)) }
        return restored
    }

    private func proposed(_ effects: inout Effects, at time: Int64) -> [EffectID.Place] {
        var places: [EffectID.Place] = []
        effects.timers.proposeDue(at: time) { place, _ in
            places.append(place)
            return true
        }
        return places
    }

    @Test("Timers and the outbox are unchanged by a snapshot and restore")
    func isEqualAfterARestore() throws {
        var before = effects(timers: 100, outbox: 50)
        var after = try restored(before)
        #expect(hash(before) == hash(after))
        let due = [proposed(&before, at: 1000), proposed(&after, at: 1000)]
        #expect(due[0].count == 100 && due[0] == due[1])
        let ready = [before.outbox.takeReady { _ in false }, after.outbox.takeReady { _ in false }]
        #expect(ready[0].count == 19 && Set(ready[0].map(\.key)) == Set(ready[1].map(\.key)))
        #expect(after.forwarded.lastPlace(of: origin) == place(4))
        #expect(after.forwarded.note(origin, upTo: place(4), []) == [failure])
    }

    @Test("A change to the timers or the outbox changes the hash")
    func hashesAlikeOnlyIfItIsEqual() throws {
        var effects = effects(timers: 2, outbox: 2)
        var hashes = [hash(Effects()), hash(effects)]
        let taken = effects.timers.take(place(0))
        let timer = try #require(taken)
        hashes.append(hash(effects))
        let isRemoved = effects.outbox.remove(DoneEffect(place: place(3), target: "1")) != nil
        #expect(isRemoved)
        hashes.append(hash(effects))
        #expect(Set(hashes).count == 4)
        effects.timers.set(timer, at: place(0), present: Timestamp(nanoseconds: start))
        #expect(!hashes.contains(hash(effects)))
    }

    @Test("Due timers are proposed in time order, once until a takeover")
    func proposesTimersInTheOrderOfTimeAndOnce() throws {
        var effects = effects(timers: 30, outbox: 0)
        let due = [proposed(&effects, at: 10), proposed(&effects, at: 10)]
        #expect(due == [(20..<30).reversed().map(place), []])
        let next = effects.timers.nextDue()
        #expect(next == 11)
        // Another member may not have heard of the proposals.
        effects.takeOver()
        let again = proposed(&effects, at: 10)
        #expect(again == due[0])
    }

    @Test("Cancelled timers are never proposed")
    func forgetsTimersThatAreTakenBack() throws {
        var effects = effects(timers: 10_000, outbox: 0)
        for number in 1..<10_000 { _ = effects.timers.take(place(number)) }
        #expect(effects.timers.count == 1)
        let left = proposed(&effects, at: .max)
        #expect(left == [place(0)])
    }

    @Test("The outbox starts one batch at a time for each target group")
    func beginsOneBatchOfAGroupAtATime() throws {
        var effects = effects(timers: 0, outbox: 50)
        let begun = Set(effects.outbox.takeReady { _ in false }.map(\.key))
        #expect(begun.count == 19)
        let done = DoneEffect(place: place(4), target: "1")
        let removed = [effects.outbox.remove(done), effects.outbox.remove(done)]
        #expect(removed.map { $0?.places } == [[place(1), place(4)], nil])
        let next = effects.outbox.takeReady { begun.contains($0) && $0 != .calls("1") }
        guard case .calls("1", let calls)? = next.first, next.count == 1 else {
            Issue.record("\(next)")
            return
        }
        #expect(calls.map(\.place) == stride(from: 7, to: 50, by: 3).map(place))
    }
}
