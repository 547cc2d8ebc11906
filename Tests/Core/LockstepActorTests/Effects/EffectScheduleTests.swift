import LockstepEncoding
import Testing

@testable import LockstepEngine

@Suite("The schedule of external effects")
struct EffectScheduleTests {
    private enum Effect: Codable {
        case hook(Int)
        case mail
    }

    private let healthy = EffectID.Place(version: 2, index: 0)
    private let second = EffectSchedule.patience

    private func schedule(of count: Int) -> EffectSchedule {
        var schedule = EffectSchedule(slotCount: 16)
        for index in 0..<count { schedule.add([], at: EffectID.Place(version: 1, index: index), now: 0) }
        return schedule
    }

    @Test("The 16 oldest effects begin, and each effect that is done lets the next one begin")
    func beginsInOrder() {
        var schedule = schedule(of: 20)
        let begun = schedule.takeReady(at: 0)
        #expect(begun.map(\.place.index) == Array(0..<16))
        #expect(schedule.takeReady(at: 1).isEmpty)
        schedule.remove(begun[3].place)
        schedule.remove(EffectID.Place(version: 1, index: 16))
        #expect(schedule.takeReady(at: 2).map(\.place.index) == [17])
    }

    @Test(
        "The hanging attempts of many keys delay the effect of another key by one second at most",
        arguments: [(600, 1), (32, 16)])
    func hangingKeys(keys: UInt64, effects: Int) {
        var schedule = EffectSchedule(slotCount: 16)
        for key in 0..<keys {
            for index in 0..<effects {
                schedule.add([], of: key, at: EffectID.Place(version: 3 + key, index: index), now: 0)
            }
        }
        let seconds: Int64 = keys == 32 ? 40 : 5
        for time in 0..<seconds { _ = schedule.takeReady(at: time * second) }
        schedule.add([], of: keys, at: healthy, now: seconds * second)
        #expect(schedule.takeReady(at: seconds * second).contains { $0.place == healthy })
    }

    @Test("The retries of thousands of effects do not delay a new effect")
    func retriesHaveTheirOwnSlots() {
        var schedule = schedule(of: 3200)
        for _ in 0..<200 {
            for attempt in schedule.takeReady(at: 0) { schedule.retry(attempt.place, at: 10) }
        }
        #expect(schedule.nextTime == 10)
        #expect(schedule.takeReady(at: 10).map(\.number) == Array(repeating: 2, count: 16))
        schedule.add([], at: healthy, now: 11)
        #expect(schedule.takeReady(at: 11).map(\.place) == [healthy])
    }

    @Test("A new effect passes thousands of effects that hang, of which a limited number are in flight")
    func hangingEffectsGiveWay() {
        var schedule = schedule(of: 3200)
        var begun = schedule.takeReady(at: 0).map(\.place)
        schedule.add([], at: healthy, now: 1)
        #expect(schedule.nextTime == second)
        begun += schedule.takeReady(at: second).map(\.place)
        #expect(begun.count == 32 && begun.contains(healthy) && begun.contains { $0.index == 16 })
        while let time = schedule.nextTime { begun += schedule.takeReady(at: time).map(\.place) }
        #expect(begun.count == 16 * EffectSchedule.inFlightPerSlot)
        var ended = 0
        while ended < begun.count {
            schedule.remove(begun[ended])
            ended += 1
            begun += schedule.takeReady(at: 1000 * second).map(\.place)
            #expect(begun.count - ended <= 16 * EffectSchedule.inFlightPerSlot)
        }
        #expect(begun.count == 3201 && Set(begun).count == 3201)
    }

    @Test("The effects of a key that hang leave room for the effects of other keys")
    func keysTakeTurns() {
        var schedule = EffectSchedule(slotCount: 16)
        for index in 0..<3200 { schedule.add([], of: 1, at: EffectID.Place(version: 1, index: index), now: 0) }
        var begun = schedule.takeReady(at: 0)
        while let time = schedule.nextTime { begun += schedule.takeReady(at: time) }
        #expect(begun.count == 16)
        schedule.add([], of: 2, at: healthy, now: 1000 * second)
        #expect(schedule.takeReady(at: 1000 * second).map(\.place) == [healthy])
    }

    @Test("Effects of a case that hangs do not delay the effects of another case")
    func casesHaveTheirOwnSlots() throws {
        var schedule = EffectSchedule(slotCount: 16)
        for number in 0..<400 {
            for (index, effect) in [Effect.hook(number), .mail].enumerated() {
                let place = EffectID.Place(version: UInt64(number), index: index)
                schedule.add(try WireWriter.bytes(of: effect), at: place, now: 0)
            }
        }
        var begun = [0, 0]
        for _ in 0..<400 {
            for attempt in schedule.takeReady(at: 0) {
                begun[attempt.place.index] += 1
                if attempt.place.index == 1 { schedule.remove(attempt.place) }
            }
        }
        #expect(begun == [16, 400])
    }
}
