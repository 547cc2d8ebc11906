import Glibc
import LockstepCoreTesting
import LockstepFabric
import Synchronization

@testable import Lockstep
@testable import LockstepControlPlane

/// Where updates wait until a test lets them go on, as a long computation would.
final class Latch: Sendable {
    private static let latches = Mutex<[String: Latch]>([:])

    private let isOpen = Atomic<Bool>(false)
    private let entered = Atomic<Int>(0)
    private let sleeper = LockstepFabric.Sleeper()

    /// The latch of a name that only one test uses.
    static func named(_ name: String) -> Latch {
        latches.withLock { latches in
            let latch = latches[name] ?? Latch()
            latches[name] = latch
            return latch
        }
    }

    func open() {
        isOpen.store(true, ordering: .sequentiallyConsistent)
        sleeper.wake()
    }

    /// Blocks the thread.
    func pass() {
        entered.wrappingAdd(1, ordering: .sequentiallyConsistent)
        while true {
            let wakes = sleeper.wakes
            if isOpen.load(ordering: .sequentiallyConsistent) { return }
            sleeper.sleep(since: wakes)
        }
    }

    /// Blocks the thread if no other one has come before.
    func passFirst() {
        let isFirst = entered.wrappingAdd(1, ordering: .sequentiallyConsistent).oldValue == 0
        if isFirst { pass() }
    }

    /// The number of calls of ``pass()`` so far.
    var arrivals: Int { entered.load(ordering: .sequentiallyConsistent) }

    /// Waits until so many have come.
    func waitForArrivals(_ count: Int) async throws {
        while arrivals < count { try await Task.yieldUnlessCancelled() }
    }
}

/// An actor whose updates may take as long as a test wants.
@Replicated
distributed actor Slow {
    private var log: [Int] = []

    distributed func pass(_ latch: String) -> Int {
        block(latch)
        log.append(0)
        return log.count
    }

    /// Blocks one replica.
    distributed func passFirst(_ latch: String) { blockFirst(latch) }

    /// Takes a time on each replica.
    distributed func rest(milliseconds: Int) { usleep(UInt32(milliseconds) * 1000) }

    distributed func append(_ number: Int) -> UInt64 {
        log.append(number)
        return context.version
    }

    distributed func append(sizeOf blob: Blob) { log.append(blob.count) }

    @Query
    distributed func numbers() -> [Int] { log }

    @Query
    distributed func look(_ latch: String) -> Int {
        block(latch)
        return log.count
    }
}

private func block(_ name: String) { Latch.named(name).pass() }
private func blockFirst(_ name: String) { Latch.named(name).passFirst() }

func onDedicatedThread(_ change: (inout GroupOptions) -> Void = { _ in }) -> GroupOptions {
    var options = GroupOptions()
    options.execution = .dedicatedThread
    change(&options)
    return options
}
