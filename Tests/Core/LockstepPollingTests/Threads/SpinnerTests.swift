import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepEncoding
@testable import LockstepEngine
@testable import LockstepThreads

/// Spinning depends on the host and on other claims to its cores. These tests check properties that hold either way.
@Suite("Spinners")
struct SpinnerTests {
    @Test("A spinner without work parks and owns no core")
    func withoutWorkParksAndOwnsNothing() {
        var spinner = Spinner()
        for _ in 0..<100 {
            let mayTurn = spinner.mayTurnAgain()
            #expect(!mayTurn)
        }
        let core = spinner.core
        let parkLimit = spinner.parkLimit
        #expect(core == nil && parkLimit == nil)
    }

    @Test("A spinner spins only on a core that it owns")
    func spinsOnlyOnACoreThatItOwns() {
        var spinner = Spinner()
        for _ in 0..<100 {
            spinner.noteWork()
            var turns = 0
            while spinner.mayTurnAgain(), spinner.core == nil { turns += 1 }
            let core = spinner.core
            let parkLimit = spinner.parkLimit
            #expect(turns <= YieldPolicy.yieldsMax)
            #expect((core == nil) == (parkLimit == nil))
        }
    }

    @Test("A spinner eventually parks and leaves its thread's affinity unchanged")
    func parksAtLastAndLeavesTheCoresOfTheThreadAsTheyWere() {
        let cores = CoreSet.ofThisThread
        var spinner = Spinner()
        spinner.noteWork()
        while spinner.mayTurnAgain() {}
        #expect(CoreSet.ofThisThread == cores)
        spinner.release()
        #expect(CoreSet.ofThisThread == cores)
        let core = spinner.core
        let parkLimit = spinner.parkLimit
        #expect(core == nil && parkLimit == nil)
    }

    @Test("Two spinners never own the same core")
    func neverSharesACoreWithAnother() {
        var first = Spinner()
        var second = Spinner()
        first.noteWork()
        second.noteWork()
        _ = first.mayTurnAgain()
        _ = second.mayTurnAgain()
        let cores = [first.core, second.core].compactMap(\.self)
        #expect(Set(cores).count == cores.count)
        first.release()
        second.release()
    }

    /// Any core that the spinner took would be needed by a peer that it waits for.
    @Test("A spinner takes no core when peers want all of them")
    func ownsNothingWhereAllCoresAreWantedByPeers() throws {
        let cores = try Array(#require(CoreSet.ofThisThread))
        var spinner = Spinner()
        spinner.noteWork()
        while spinner.mayTurnAgain(beside: { _ in cores }) {
            let core = spinner.core
            #expect(core == nil)
        }
    }

    @Test("A core set contains exactly the cores that it lists")
    func knowsWhichCoresAreItsOwn() throws {
        let cores = try #require(CoreSet.ofThisThread)
        let others = Set(0..<4096).subtracting(cores)
        #expect(cores.allSatisfy { cores.contains($0) } && !others.contains { cores.contains($0) })
    }

    /// It gives way a few times, and then parks.
    @Test("A thread pinned to one core does not spin")
    func needsMoreThanOneCoreToSpin() throws {
        let turns = Mutex(Int.max)
        // A thread of its own, which starts no others: they would be pinned too.
        let thread = try BlockingThread(name: "pinned") {
            guard CoreSet.pinThisThread(to: CoreSet.current) else { return }
            var spinner = Spinner()
            spinner.noteWork()
            var count = 0
            while spinner.mayTurnAgain() { count += 1 }
            let answer = count
            let core = spinner.core
            turns.withLock { $0 = core == nil ? answer : .max }
        }
        thread.finish()
        #expect(turns.withLock { $0 } <= YieldPolicy.yieldsMax)
    }
}
