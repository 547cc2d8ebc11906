import CLockstep
import Glibc
import LockstepFabric

/// A node's side of the rendezvous; it lives on a thread of its own, which blocks, until the node has joined.
final class RendezvousClient {
    /// A proposal that this node has been sent.
    struct Proposal {
        let attempt: UInt64
        let rank: Int
        let members: [MeshNode]
        var isReady = false
    }

    let request: RendezvousRequest
    let control: RendezvousControl
    let mesh: Mesh
    let address: ClusterAddress
    /// Nil if all nodes are on this host.
    private let seeds: SeedCalls?
    let waiting: @Sendable (JoinProgress) -> Void
    var proposal: Proposal?
    var progress: JoinProgress?
    /// A problem that must be fixed before this node can talk to a seed.
    var problem: String?

    init(
        _ request: RendezvousRequest, _ control: RendezvousControl, _ mesh: Mesh, _ address: ClusterAddress,
        _ seeds: SeedCalls?, waiting: @escaping @Sendable (JoinProgress) -> Void
    ) {
        self.request = request
        self.control = control
        self.mesh = mesh
        self.address = address
        self.seeds = seeds
        self.waiting = waiting
    }

    func run(resuming joined: CheckedContinuation<Rendezvous.Outcome, any Error>) {
        do {
            let outcome = try seeds.map(join(through:)) ?? join()
            try control.join()
            control.wake.close()
            joined.resume(returning: outcome)
        } catch {
            address.giveUp()
            control.wake.close()
            joined.resume(throwing: error)
        }
    }

    /// Goes from registrar to registrar until there is an outcome.
    private func join() throws -> Rendezvous.Outcome {
        var pause = ControlLimit.retryNanoseconds
        while true {
            try checkOrders()
            if let link = try connect(), let outcome = try converse(over: link) { return outcome }
            withdraw()
            try rest(pause)
            pause = min(pause * 2, ControlLimit.retryNanosecondsMax)
        }
    }

    /// Gives up a proposal that this node will not hear the end of.
    func withdraw() {
        proposal = nil
        address.release()
    }
}

// MARK: - Finding the registrar

extension RendezvousClient {
    /// A connection on which this node has introduced itself, or nil to try again in a moment.
    private func connect() throws -> Link? {
        let place = request.place
        var result = LocalSocket.connect(to: place)
        if case .failure(let failure) = result, failure.errno == ECONNREFUSED {
            guard try address.gather() else { return nil }
            result = LocalSocket.connect(to: place)
        }
        switch result {
        case .failure(let failure) where [ECONNREFUSED, EAGAIN].contains(failure.errno):
            return nil
        case .failure(let failure):
            throw RendezvousError.system(call: "connect", errno: failure.errno)
        case .success(let socket):
            let owner = try socket.peer()
            guard owner.user == getuid() else { throw foreign(owner) }
            return try introduce(over: socket)
        }
    }

    private func foreign(_ owner: (user: UInt32, process: Int32)) -> RendezvousError {
        .otherUser(
            detail: "Process \(owner.process) of user \(owner.user) holds the address of cluster "
                + "\"\(request.cluster)\" and this is user \(getuid()): choose another name for the cluster.")
    }
}

// MARK: - Waiting

extension RendezvousClient {
    func checkOrders() throws {
        if control.isCancelled { throw CancellationError() }
        guard lockstep_monotonic_ns() < request.deadline else {
            let progress = progress ?? request.progressAlone
            // A node that has refused the connection may have ended for that reason, and is then missing too.
            let advice = control.refusals + progress.advice + [problem].compactMap(\.self)
            throw RendezvousError.timedOut(
                present: progress.present, expected: request.expected,
                problem: advice.isEmpty ? nil : advice.joined(separator: " "))
        }
    }

    /// Sleeps until the connection is ready, the process or the mesh wakes the thread, or the deadline passes.
    func wait(for link: Link?, until deadline: Int64) {
        var polled = [pollfd(reading: control.wake.reader), link?.polled ?? pollfd(reading: -1)]
        withExtendedLifetime(link) { pollDescriptors(&polled, until: deadline) }
        if polled[0].revents != 0 { control.wake.clear() }
    }

    private func rest(_ nanoseconds: Int64) throws {
        try checkOrders()
        wait(for: nil, until: min(lockstep_monotonic_ns() + nanoseconds, request.deadline))
    }
}
