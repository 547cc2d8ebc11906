import Glibc
import LockstepShards

/// The nanoseconds that one call takes.
struct Timing {
    /// The processor time of all threads, and so of all replicas.
    let processor: Int
    let elapsed: Int

    /// Measures `body`, which makes `count` calls.
    init(of count: Int, _ body: (_ count: Int) async throws -> Void) async rethrows {
        let processorStart = Self.read(CLOCK_PROCESS_CPUTIME_ID)
        let start = Self.read(CLOCK_MONOTONIC)
        try await body(count)
        processor = (Self.read(CLOCK_PROCESS_CPUTIME_ID) - processorStart) / count
        elapsed = (Self.read(CLOCK_MONOTONIC) - start) / count
    }

    private static func read(_ clock: clockid_t) -> Int {
        var time = timespec()
        clock_gettime(clock, &time)
        return time.tv_sec * 1_000_000_000 + time.tv_nsec
    }
}

/// Warms up with a tenth of the calls, and then prints the time of a call.
func report(_ name: String, calls count: Int, _ body: (_ count: Int) async throws -> Void) async throws {
    try await body(count / 10)
    let timing = try await Timing(of: count, body)
    print("\(name): \(timing.processor) ns of processor time, \(timing.elapsed) ns elapsed")
}

/// Makes `count` calls, with as many in flight as `lockstep-perf shards` has.
func pipeline(_ count: Int, _ begin: (Int) async throws -> Call<Int>) async throws {
    let window = 8192
    var calls: [Call<Int>] = []
    for number in 0..<min(window, count) { calls.append(try await begin(number)) }
    for number in calls.count..<count {
        _ = try await calls[number % window].value
        calls[number % window] = try await begin(number)
    }
    for call in calls { _ = try await call.value }
}

/// Makes `count` awaited calls, which 64 tasks share.
func inTasks(_ count: Int, _ call: @escaping @Sendable (Int) async throws -> Void) async throws {
    let taskCount = 64
    try await withThrowingTaskGroup(of: Void.self) { tasks in
        for first in 0..<taskCount {
            tasks.addTask { for number in stride(from: first, to: count, by: taskCount) { try await call(number) } }
        }
        try await tasks.waitForAll()
    }
}
