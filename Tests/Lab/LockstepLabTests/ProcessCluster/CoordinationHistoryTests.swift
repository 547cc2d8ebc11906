import Glibc
import Testing

@testable import LockstepLab
@testable import LockstepProcessCluster

/// Each kind of thing that members share, with histories that it may have and such that it must not have.
@Suite("The process cluster's history check")
struct CoordinationHistoryTests {
    /// A call of one client, and its answers.
    private struct Step {
        let client: UInt64
        let call: CoordinationCall
        let began: UInt64
        var answers: [(CoordinationAnswer, UInt64)] = []

        /// One that is answered at the end of the time.
        init(
            _ client: UInt64, _ part: CoordinationCall.Part, _ action: CoordinationCall.Action, _ argument: UInt64 = 0,
            put value: UInt64 = 0,
            replacing version: UInt64 = 0, gives output: UInt64 = 0, version found: UInt64 = 0,
            at time: ClosedRange<UInt64>
        ) {
            self.init(client, part, action, argument, put: value, replacing: version, from: time.lowerBound)
            answers = [(CoordinationAnswer(output: output, version: found), time.upperBound)]
        }

        /// Creates a step whose outcome is unknown.
        init(
            _ client: UInt64, _ part: CoordinationCall.Part, _ action: CoordinationCall.Action, _ argument: UInt64 = 0,
            put value: UInt64 = 0,
            replacing version: UInt64 = 0, from began: UInt64
        ) {
            self.client = client
            self.began = began
            call = CoordinationCall(
                part: part, action: action, name: 1, argument: argument, value: value, version: version)
        }

        /// One that hears these, with their versions if they have some.
        init(
            _ client: UInt64, _ part: CoordinationCall.Part, hears news: [(UInt64, version: UInt64)],
            at time: ClosedRange<UInt64>
        ) {
            self.init(client, part, .hear, from: time.lowerBound)
            answers = news.map { (CoordinationAnswer(output: $0.0, version: $0.version), time.upperBound) }
        }
    }

    /// Returns the violation in the steps of members that stay to the end (`present`) and of those that do not (`out`).
    private func violation(_ present: [Step]..., out: [Step] = []) -> String? {
        var history = CoordinationHistory()
        for (place, steps) in (present + [out]).enumerated() {
            var member = CoordinationHistory.Member()
            for (number, step) in steps.enumerated() {
                let number = step.client << 32 | UInt64(number)
                member.note(step.call, as: number, at: step.began)
                for (answer, time) in step.answers { member.note(answer, to: number, at: time) }
            }
            history.add(member, process: pid_t(100 + place), isOut: place == present.count)
        }
        return history.violation
    }

    // MARK: - Locks

    private func hold(
        _ part: CoordinationCall.Part = .lock, _ permits: UInt64 = 1, token: UInt64, _ time: ClosedRange<UInt64>
    ) -> [Step] {
        let start = time.lowerBound
        let end = time.upperBound
        return [
            Step(0, part, .acquire, permits, gives: token, at: start...start + 1),
            Step(0, part, .release, at: end - 1...end),
        ]
    }

    @Test("The history check detects two simultaneous holders", arguments: [CoordinationCall.Part.lock, .office])
    func twoHoldersAreFound(part: CoordinationCall.Part) throws {
        let sentence = try #require(violation(hold(part, token: 5, 1...10), hold(part, token: 6, 3...6)))
        #expect(sentence.hasPrefix("The \(part) 1 was not what its callers saw: "), "\(sentence)")
        #expect(violation(hold(part, token: 5, 1...5), hold(part, token: 6, 3...9)) == nil)
    }

    @Test("A lock may pass on without a release only if its holder is gone")
    func lockPassesOnOnlyIfHolderIsGone() {
        let holder = [Step(0, .lock, .acquire, 1, gives: 5, at: 1...2)]
        #expect(violation(hold(token: 6, 3...6), out: holder) == nil)
        #expect(violation(hold(token: 6, 3...6), holder) != nil)
    }

    @Test("The history check detects a fencing token that does not grow")
    func aTokenThatDoesNotGrowIsFound() {
        #expect(violation(hold(token: 5, 1...3), hold(token: 5, 4...8)) != nil)
        #expect(violation(hold(token: 5, 1...3), hold(token: 6, 4...8)) == nil)
    }

    @Test("The history check detects an overdrawn semaphore and a falling token")
    func tooManyPermitsAreFound() {
        #expect(violation(hold(.semaphore, 2, token: 5, 1...9), hold(.semaphore, 1, token: 5, 3...6)) == nil)
        #expect(violation(hold(.semaphore, 2, token: 5, 1...9), hold(.semaphore, 2, token: 6, 3...6)) != nil)
        #expect(violation(hold(.semaphore, 2, token: 5, 1...9), hold(.semaphore, 1, token: 4, 3...6)) != nil)
    }

    @Test("The history check allows concurrent readers but no concurrent writer")
    func concurrentWriterIsDetected() {
        let all = UInt64(CoordinationCall.permitsOfWriter)
        #expect(violation(hold(.readWriteLock, token: 5, 1...9), hold(.readWriteLock, token: 5, 3...6)) == nil)
        #expect(violation(hold(.readWriteLock, token: 5, 1...9), hold(.readWriteLock, all, token: 6, 3...6)) != nil)
        #expect(violation(hold(.readWriteLock, token: 5, 1...3), hold(.readWriteLock, all, token: 5, 4...8)) != nil)
    }

    // MARK: - Meetings

    private func arrivals(_ generations: [UInt64], _ times: [ClosedRange<UInt64>]) -> [Step] {
        zip(generations, times).enumerated().map { client, arrival in
            Step(UInt64(client), .barrier, .arrive, gives: arrival.0, at: arrival.1)
        }
    }

    @Test("The history check detects a barrier generation with too few or too many parties")
    func aGenerationThatIsNotWholeIsFound() {
        let times: [ClosedRange<UInt64>] = [1...9, 2...8, 3...7]
        #expect(violation(arrivals([5, 5, 5], times)) == nil)
        #expect(violation(arrivals([5, 5, 0], times)) != nil, "one was turned away")
        #expect(violation(arrivals([5, 5], times)) != nil, "one is missing")
        #expect(violation(arrivals([5, 5, 5, 5], times + [3...7])) != nil, "one too many")
        #expect(violation(arrivals([5, 5, 6], times)) != nil, "one alone")
    }

    @Test("An unanswered arrival counts for at most one barrier generation")
    func unansweredArrivalCountsAtMostOnce() {
        let others = arrivals([5, 5], [1...9, 2...8])
        #expect(violation(others, out: [Step(0, .barrier, .arrive, from: 3)]) == nil)
        #expect(violation(others, out: [Step(0, .barrier, .arrive, from: 9)]) != nil, "it came later")
        let next = arrivals([6, 6], [10...19, 12...18])
        #expect(violation(others, next, out: [Step(0, .barrier, .arrive, from: 3)]) != nil, "it came once")
    }

    @Test("The history check detects a barrier that opens early or whose generations fall")
    func earlyBarrierOpeningIsDetected() {
        #expect(violation(arrivals([5, 5, 5], [1...9, 2...4, 5...7])) != nil)
        let first: [ClosedRange<UInt64>] = [1...9, 1...9, 1...9]
        let second: [ClosedRange<UInt64>] = [20...29, 20...29, 20...29]
        #expect(violation(arrivals([5, 5, 5], first), arrivals([6, 6, 6], second)) == nil)
        #expect(violation(arrivals([6, 6, 6], first), arrivals([5, 5, 5], second)) != nil, "generations grow")
    }

    /// Comes, enters, is done and leaves.
    private func visit(_ came: UInt64, _ entered: UInt64, _ done: UInt64, _ left: UInt64) -> [Step] {
        [Step(0, .doubleBarrier, .arrive, at: came...entered), Step(0, .doubleBarrier, .end, at: done...left)]
    }

    @Test("The history check detects an early entry to or exit from a double barrier")
    func earlyDoubleBarrierPassIsDetected() {
        let first = visit(1, 4, 6, 8)
        let second = visit(2, 5, 6, 9)
        let third = visit(3, 6, 7, 10)
        #expect(violation(first, second, third) == nil)
        #expect(violation(first, second) != nil, "only two had come")
        #expect(violation(first, second, visit(5, 6, 7, 10)) != nil, "the third came later")
        #expect(violation(first, second, visit(3, 6, 9, 10)) != nil, "the third was not done")
        #expect(violation(first, second, third, third) != nil, "four are inside")
        #expect(violation(first, second, out: [Step(0, .doubleBarrier, .arrive, from: 3)]) == nil)
    }

    @Test("The history check detects a latch that opens early")
    func aLatchThatOpensTooEarlyIsFound() {
        let steps = UInt64(CoordinationCall.steps)
        let counts = (0..<steps).map { Step(0, .latch, .countDown, gives: steps - $0 - 1, at: 2 * $0 + 1...2 * $0 + 2) }
        let end = 2 * steps
        #expect(violation(counts, [Step(0, .latch, .wait, at: 1...end)]) == nil)
        #expect(violation(counts, [Step(0, .latch, .wait, at: 1...end - 2)]) != nil)
        #expect(violation(counts + [Step(0, .latch, .countDown, gives: 1, at: end + 1...end + 2)]) != nil)
        #expect(
            violation(counts.dropLast() + [], [Step(0, .latch, .wait, at: 1...end)], out: [counts[counts.count - 1]])
                == nil)
    }

    // MARK: - Values

    @Test("The history check detects a lost or repeated counter increment")
    func anAdditionThatIsLostOrRunsTwiceIsFound() {
        for sum: UInt64 in 1...3 {
            let second = [Step(0, .counter, .add, gives: sum, at: 3...4)]
            #expect((violation([Step(0, .counter, .add, gives: 1, at: 1...2)], second) == nil) == (sum == 2))
            // An unanswered call may have run, once.
            #expect((violation(second, out: [Step(0, .counter, .add, from: 1)]) == nil) == (sum < 3))
        }
    }

    @Test("The history check detects a stale value", arguments: [CoordinationCall.Part.register, .map])
    func aValueThatIsNotTheLastIsFound(part: CoordinationCall.Part) {
        let put = Step(0, part, .put, 7, put: 1, gives: 3, at: 1...2)
        let replacement = Step(0, part, .replace, 7, put: 2, replacing: 3, gives: 4, at: 3...4)
        func found(_ value: UInt64, _ version: UInt64) -> [Step] {
            [Step(1, part, .get, 7, gives: value, version: version, at: 5...6)]
        }
        #expect(violation([put, replacement], found(2, 4)) == nil)
        #expect(violation([put, replacement], found(1, 3)) != nil, "an old value")
        #expect(violation([put, replacement], found(2, 3)) != nil, "another version")
        let late = Step(2, part, .replace, 7, put: 5, replacing: 3, gives: 6, at: 5...6)
        #expect(violation([put, replacement], [late]) != nil, "a replaced value is replaced again")
        let refused = Step(2, part, .replace, 7, put: 5, replacing: 3, gives: 0, at: 5...6)
        #expect(violation([put, replacement], [refused], found(2, 4)) == nil)
        #expect(violation([put], [refused]) != nil, "refused for nothing")
    }

    // MARK: - Items

    private let offer = Step(0, .queue, .offer, 9, at: 1...2)

    private func take(_ client: UInt64, _ time: ClosedRange<UInt64>) -> Step {
        Step(client, .queue, .take, gives: 9, at: time)
    }

    private func finish(_ client: UInt64, _ time: ClosedRange<UInt64>) -> Step {
        Step(client, .queue, .finish, 9, at: time)
    }

    @Test("The history check detects a lost, invented or duplicated queue item")
    func anItemThatIsLostOrDoneTwiceIsFound() {
        #expect(violation([offer, take(1, 3...4), finish(1, 5...6)]) == nil)
        #expect(violation([offer]) != nil, "it is lost")
        #expect(violation([offer, take(1, 3...4)]) != nil, "the item is never done")
        #expect(violation([take(1, 3...4), finish(1, 5...6)]) != nil, "the item was never added")
        #expect(
            violation([offer, take(1, 3...4), finish(1, 7...8)], [take(2, 5...6), finish(2, 7...8)]) != nil,
            "two have it")
        #expect(
            violation([offer, take(1, 3...4), finish(1, 5...6)], [take(2, 7...8), finish(2, 9...10)]) != nil,
            "done twice")
    }

    @Test("A queue item may be taken again only if its first consumer may have lost it")
    func anItemThatComesBackIsGivenToAnother() {
        let other = [take(2, 9...10), finish(2, 11...12)]
        #expect(violation([offer] + other, out: [take(1, 3...4)]) == nil)
        #expect(violation([offer] + other, [take(1, 3...4)]) != nil, "it was not given back")
        #expect(violation([offer] + other, [take(1, 3...4), Step(1, .queue, .giveBack, 9, at: 5...6)]) == nil)
        let unknown = Step(1, .queue, .finish, 9, from: 5)
        #expect(violation([offer] + other, [take(1, 3...4), unknown]) == nil)
        #expect(violation([offer], [take(1, 3...4), unknown]) == nil)
    }

    // MARK: - News

    private let messages = [
        Step(0, .topic, .publish, put: 1, at: 1...2), Step(0, .topic, .publish, put: 2, at: 3...4),
        Step(0, .topic, .publish, put: 3, at: 5...6),
    ]

    private func hears(_ news: UInt64..., from began: UInt64 = 1) -> [Step] {
        [Step(9, .topic, hears: news.map { ($0, version: 0) }, at: began...20)]
    }

    @Test("The history check detects missed, reordered, repeated and invented topic messages")
    func newsThatAreMissedOrInAnotherOrderAreFound() {
        #expect(violation(messages, hears(1, 2, 3), hears(3, from: 5), out: hears(1, 2)) == nil)
        #expect(violation(messages, hears(1, 3)) != nil, "one is missed")
        #expect(violation(messages, hears(2, 3), hears(3)) != nil, "two are missed")
        #expect(violation(messages, hears(1, 3, 2)) != nil, "a later message comes first")
        #expect(violation(messages, hears(1, 2, 2, 3)) != nil, "twice")
        #expect(violation(messages, hears(1, 2, 3, 4)) != nil, "the message was never sent")
        #expect(
            violation([messages[0]], [Step(9, .topic, hears: [(1, version: 0)], at: 0...0)]) != nil,
            "before it was said")
    }

    @Test("The history check detects subscribers that disagree on the order")
    func readersThatHearAnotherOrderAreFound() {
        let two = (1...2).map { Step(UInt64($0), .topic, .publish, put: UInt64($0), at: 1...9) }
        #expect(violation(two, hears(1, 2), hears(1, 2)) == nil)
        #expect(violation(two, hears(1, 2), hears(2, 1)) != nil)
        let three = two + [Step(3, .topic, .publish, put: 3, at: 1...9)]
        #expect(violation(three, hears(1, 2), hears(3, 2)) != nil)
        #expect(violation(three, hears(2, 1), hears(2, 3)) != nil)
    }

    @Test("The history check detects a watcher that misses or invents a change")
    func aWatchOfAMapMissesNothing() {
        let puts = [
            Step(0, .map, .put, 7, put: 1, gives: 3, at: 1...2), Step(0, .map, .put, 8, put: 2, gives: 4, at: 3...4),
            Step(0, .map, .replace, 7, put: 5, replacing: 9, gives: 0, at: 5...6),
            Step(0, .map, .put, 7, put: 6, gives: 8, at: 7...8),
        ]
        func watch(_ news: [(UInt64, version: UInt64)]) -> [Step] { [Step(9, .map, hears: news, at: 1...20)] }
        #expect(violation(puts, watch([(1, 3), (2, 4), (6, 8)])) == nil)
        #expect(violation(puts, watch([(1, 3), (6, 8)])) != nil, "one is missed")
        #expect(violation(puts, watch([(1, 3), (2, 2), (6, 8)])) != nil, "a version that does not grow")
        #expect(violation(puts, watch([(1, 3), (2, 4), (5, 6), (6, 8)])) != nil, "that was not put")
    }
}
