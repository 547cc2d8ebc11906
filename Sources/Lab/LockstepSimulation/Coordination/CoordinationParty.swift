import Lockstep
import LockstepCoordination

/// A process that takes part in coordination with some users: a member, or a client with its sessions.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class CoordinationParty: @unchecked Sendable {
    let name: String
    let coordination: Coordination
    unowned let workload: CoordinationWorkload
    private let runs: () -> Bool
    private(set) var hasEnded = false
    private(set) var isAtRest = false

    /// - Parameter runs: False while the process is stopped.
    init(_ name: String, _ coordination: Coordination, _ workload: CoordinationWorkload, runs: @escaping () -> Bool) {
        self.name = name
        self.coordination = coordination
        self.workload = workload
        self.runs = runs
        workload.add(self)
    }

    /// Runs the activities of `count` users; false if the process is no longer in the cluster.
    func run(users count: Int) async -> Bool {
        let readers = [Task { await readMessages() }, Task { await readLeaders() }]
        defer { readers.forEach { $0.cancel() } }
        let isDone = await withTaskGroup(of: Bool.self) { group in
            for number in 0..<count { group.addTask { await CoordinationUser(self, number).run() } }
            return await group.reduce(true) { $0 && $1 }
        }
        isAtRest = true
        return isDone
    }

    /// True if the holds of this party's users may have passed to others.
    var isLost: Bool { hasEnded || coordination.hasLostAll }

    /// True if this party's users may rely on their holds.
    var keeps: Bool { runs() && !isLost }

    /// The process has ended, or its sessions have.
    func end() {
        hasEnded = true
        isAtRest = true
        workload.holds.noteLoss(of: self, at: workload.now)
    }

    // MARK: - Published changes

    private func readMessages() async {
        let topic = coordination.topic("1", of: UInt64.self)
        await readAgain { [self] in
            let reader = workload.news.makeReader()
            for try await event in topic.messages {
                // After a gap, another reader begins.
                guard case .message(let message) = event else { throw LockstepError.lost("topic") }
                workload.world.trace.note(at: workload.now, "\(name) reads message \(message)")
                workload.check { try workload.news.note(message, by: reader, at: name) }
            }
        }
    }

    private func readLeaders() async {
        let election = coordination.election("1")
        await readAgain { [self] in
            for try await leader in election.leaders {
                guard let leader else { continue }
                workload.check { try workload.news.note(leader) }
            }
        }
    }

    /// Restarts `read` whenever it has missed changes.
    private func readAgain(_ read: () async throws -> Void) async {
        while !hasEnded, !Task.isCancelled {
            // Each error of a reader is a reason to read again.
            try? await read()
            guard await workload.pauseBeforeRetry() else { return }
        }
    }
}
