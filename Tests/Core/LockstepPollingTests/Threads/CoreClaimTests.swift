import Glibc
import Testing

@testable import Lockstep
@testable import LockstepEngine

/// Returns the number of a core that no host has, so that a test's claim conflicts with no other.
private func unusedCore() -> Int { Int.random(in: 1_000_000...Int(Int32.max)) }

/// Such a number that a process and those it starts agree on.
private func sharedCore(of process: pid_t) -> Int { 100_000_000 + Int(process) }

@Suite("Core claims")
struct CoreClaimTests {
    @Test("A claimed core cannot be claimed again until it is released")
    func isRefusedToOthersUntilItEnds() {
        let core = unusedCore()
        do {
            let claim = CoreClaim(core: core)
            #expect(!isFree(core))
            #expect(isFree(unusedCore()))
            withExtendedLifetime(claim) {}
        }
        #expect(isFree(core))
    }

    @Test("A core claim holds across processes and ends with its process")
    func isSeenByOtherProcessesAndEndsWithItsOwn() async {
        let core = sharedCore(of: getpid())
        do {
            let claim = CoreClaim(core: core)
            await #expect(processExitsWith: .success) { #expect(!isFree(sharedCore(of: getppid()))) }
            withExtendedLifetime(claim) {}
        }
        await #expect(processExitsWith: .signal(SIGKILL)) {
            let claim = CoreClaim(core: sharedCore(of: getppid()))
            #expect(!isFree(sharedCore(of: getppid())))
            kill(getpid(), SIGKILL)
            withExtendedLifetime(claim) {}
        }
        #expect(isFree(core))
    }
}

/// Whether a core can be claimed; the claim ends at once.
private func isFree(_ core: Int) -> Bool {
    switch CoreClaim(core: core) {
    case .some: true
    case .none: false
    }
}

@Suite("Thread affinity")
struct CoreSetTests {
    @Test("A thread's core set contains its current core")
    func areAtLeastTheOneThatItRunsOn() throws {
        let cores = try #require(CoreSet.ofThisThread)
        #expect(cores.count == Array(cores).count)
        #expect(cores.contains(CoreSet.current))
    }

    @Test("Moving a thread leaves its core set unchanged")
    func areTheSameAfterItHasMoved() throws {
        let cores = try #require(CoreSet.ofThisThread)
        for core in cores {
            #expect(cores.moveThisThread(to: core))
            #expect(CoreSet.ofThisThread == cores)
        }
    }

    @Test("A refused move leaves a thread's core set unchanged", arguments: [-1, 1023, 1024, .max >> 32])
    func areTheSameAfterAMoveThatIsRefused(to core: Int) throws {
        let cores = try #require(CoreSet.ofThisThread)
        guard !cores.contains(core) else { return }
        #expect(!cores.moveThisThread(to: core))
        #expect(CoreSet.ofThisThread == cores)
    }

    @Test("The list of other cores starts after the given core and wraps around")
    func othersBeginAfterTheCore() throws {
        let cores = try #require(CoreSet.ofThisThread)
        let all = Array(cores)
        for (index, core) in all.enumerated() {
            #expect(cores.others(than: core) == Array(all[(index + 1)...] + all[..<index]))
        }
    }
}
