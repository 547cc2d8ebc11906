import Testing

@testable import LockstepFabric

@Suite("The RDMA parking handshake")
struct ParkPromiseTests {
    @Test("A poller may sleep once its peer has echoed its parking number")
    func echo() {
        let sleeper = End()
        let other = End()
        #expect(sleeper.park())
        #expect(!sleeper.maySleep)
        #expect(other.take(from: sleeper))
        #expect(!sleeper.take(from: other))
        #expect(sleeper.maySleep)
        #expect(other.takeWake())
        #expect(!other.takeWake(), "one wake-up for each number")
    }

    @Test("A woken poller needs a new echo before it sleeps again")
    func spent() {
        let sleeper = End()
        let other = End()
        #expect(sleeper.park())
        #expect(other.take(from: sleeper))
        _ = sleeper.take(from: other)
        #expect(!sleeper.park(), "nothing has happened")
        _ = other.takeWake()
        sleeper.noteWake()
        #expect(sleeper.park())
        #expect(!sleeper.maySleep)
        #expect(other.take(from: sleeper))
        #expect(other.takeWake())
    }

    @Test("Two parked pollers need no echo from each other")
    func bothSleep() {
        let first = End()
        let second = End()
        #expect(first.park())
        #expect(second.park())
        _ = first.take(from: second)
        _ = second.take(from: first)
        #expect(first.maySleep && second.maySleep)
    }

    @Test("A poller that resumes announces it once and wakes its parked peer")
    func kept() {
        let sleeper = End()
        let waking = End()
        #expect(waking.park())
        _ = sleeper.take(from: waking)
        #expect(sleeper.park())
        #expect(sleeper.maySleep)
        #expect(waking.push(), "it must say that it is awake")
        #expect(!waking.push(), "once")
        #expect(waking.takeWake())
        _ = sleeper.take(from: waking)
        #expect(!sleeper.maySleep, "an awake peer has to echo")
    }
}

/// One end, as an object.
private final class End {
    private var promise = ParkPromise()

    var maySleep: Bool { promise.maySleep }

    func park() -> Bool { promise.park() }
    func push() -> Bool { promise.push() }
    func takeWake() -> Bool { promise.takeWake() }
    func noteWake() { promise.noteWake() }
    func take(from other: End) -> Bool { promise.take(other.promise.word) }
}
