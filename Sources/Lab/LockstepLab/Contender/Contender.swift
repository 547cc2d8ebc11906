import Glibc
import Lockstep
import LockstepCoordination

/// The activities of `lockstep-lab contender`. `Tests/System/network/quorum_checker.py` describes the events that they record.
struct Contender: Sendable {
    static let memoryGroup: GroupID = "memory"
    static let durableGroup: GroupID = "durable"

    /// The pause between two steps of an activity. Five members of a debug build must fit on two cores.
    private static let stepPause = Duration.milliseconds(100)
    /// The time between two records of a hold. The checker can miss an overlap that is shorter.
    private static let samplePause = Duration.milliseconds(20)
    private static let lockNanoseconds: Int64 = 100_000_000
    /// The timeout of an increment. It is short, so that a member on either side of a partition keeps making new calls.
    private static let incrementTimeout = Duration.seconds(1)

    let events: EventFile
    /// The path of a file that tells the leader to resign. The leader removes the file.
    let resignPath: String

    /// Repeats a step in a task of its own, until the process ends.
    func start(_ activity: String, _ step: @escaping @Sendable () async throws -> Void) {
        Task { await keepTrying(activity, step) }
    }

    /// Repeats a step until the task is cancelled. A fault may fail any step, so an error is only recorded.
    func keepTrying(_ activity: String, _ step: @Sendable () async throws -> Void) async {
        repeat {
            do {
                try await step()
            } catch {
                let firstLine = "\(error)".prefix(while: { !$0.isNewline })
                events.append("error \(activity) \(EventFile.time) \(firstLine)")
            }
        } while await sleepUnlessCancelled(for: Self.stepPause)
    }

    /// Stands for election, and leads in each term that this process wins. Returns after a resignation.
    func lead(in coordination: Coordination) async throws {
        try await coordination.election("office").lead { token in
            try await hold("office", token, until: { unlink(resignPath) == 0 })
        }
    }

    /// Waits for the lock, and holds it for a moment.
    func takeLock(in coordination: Coordination) async throws {
        try await coordination.lock("lock").withLock { token in
            let end = EventFile.time + Self.lockNanoseconds
            try await hold("lock", token, until: { EventFile.time >= end })
        }
    }

    func increment(_ counter: ContendedCounter.Handle) async throws {
        let called = EventFile.time
        let answer = try await counter.within(Self.incrementTimeout).increment()
        let answered = EventFile.time
        events.append("answer \(counter.group.id.name) \(answer.count) \(answer.incarnation) \(called) \(answered)")
    }

    /// Records the cluster and the view of the node's present incarnation, and any loss of the counter in memory.
    func recordStatus(of node: Node) async throws {
        let time = EventFile.time
        let status = try await node.status
        guard let began = status.began else { return }
        let incarnation = status.members[status.rank].incarnation
        let names = status.members.map(\.name).joined(separator: ",")
        let groups = status.groups.compactMap(\.status)
        let areRestored = groups.allSatisfy { $0.isActive && $0.placement.restoring.isEmpty }
        let state = areRestored && groups.count == status.groups.count ? "restored" : "restoring"
        var line = "status \(incarnation) \(began.nanoseconds) \(status.view) \(names) \(state) \(time)"
        if let loss = groups.first(where: { $0.group == Self.memoryGroup })?.stateLoss { line += " \(loss)" }
        events.append(line)
    }

    /// Records a hold until it is done, or until the task is cancelled.
    private func hold(_ name: String, _ token: FencingToken, until isDone: @Sendable () -> Bool) async throws {
        try recordUnlessCancelled("begin", name, token)
        defer { events.append("end \(name) \(token.value) \(EventFile.time)") }
        repeat {
            try await Task.sleep(for: Self.samplePause)
            try recordUnlessCancelled("holds", name, token)
        } while !isDone()
    }

    private func recordUnlessCancelled(_ kind: String, _ name: String, _ token: FencingToken) throws {
        // The clock is read first, so the task was certainly not cancelled at the recorded time.
        let time = EventFile.time
        try Task.checkCancellation()
        events.append("\(kind) \(name) \(token.value) \(time)")
    }
}
