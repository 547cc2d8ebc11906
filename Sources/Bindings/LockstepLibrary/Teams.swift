import CLockstepLibrary
import Lockstep
import LockstepCollectives
import Synchronization

/// The `value` of a team's operation.
@Wire
private struct TeamReport: Codable, Equatable {
    let contributors: [String]
    let participants: [String]
    let rank: Int
    let sizes: [Int]
}

private final class OpenTeam: Resource {
    /// The most elements of an operation that may run in an event loop, or on a member's poller.
    private static let briefMax = 1 << 14

    /// The number of checks without a majority after which a participant leaves its team. There are four checks in a failure timeout.
    private static let silentChecksMax = 20

    let team: Team
    /// The participants that owe newcomers the state, between `lockstep_admit` and `lockstep_transfer_state`.
    let veterans: Mutex<[Participant]?>
    /// The poller of a member. An operation that runs there wakes its caller once, and not after each step of the protocol.
    private let poller: (any TaskExecutor)?
    private let lastReport = Mutex<(report: TeamReport, bytes: [UInt8])?>(nil)
    private let lastOperation = Atomic<UInt64>(0)
    private let isCutOff = Atomic(false)

    init(_ team: Team, of node: Node?) {
        self.team = team
        poller = node?.executor
        veterans = Mutex(team.veterans)
        guard let node else { return }
        // A cluster in memory that has lost its majority never comes back, and the team's timeout may be half an hour. The silent
        // checks are counted, because the time in which the whole job was suspended must not count.
        Task.detached { [weak self] in
            var silentChecks = 0
            while self != nil, silentChecks < Self.silentChecksMax {
                try await sleep(for: max(node.configuration.failureTimeout / 4, .milliseconds(100)))
                silentChecks = node.timeSinceLeaseExpired > .zero ? silentChecks + 1 : 0
            }
            self?.giveUp()
        }
    }

    private func giveUp() {
        isCutOff.store(true, ordering: .sequentiallyConsistent)
        Handles[lastOperation.load(ordering: .sequentiallyConsistent)]?.cancel()
        Task.detached { [team] in await team.leave() }
    }

    private func checkContact() throws {
        guard isCutOff.load(ordering: .sequentiallyConsistent) else { return }
        throw CollectiveError(
            .removed,
            "This participant has left the team \"\(team.name)\", because its member has had no majority for five times LOCKSTEP_FAILURE_TIMEOUT. End this process, and start it again."
        )
    }

    func close() async throws { await team.leave() }

    func outcome(
        of contributors: [Participant] = [], sizes: [Int] = [], _ payload: ElementBuffer? = nil, number: Int = 0
    ) -> Outcome {
        let report = TeamReport(
            contributors: contributors.map(\.name), participants: team.participants.map(\.name), rank: team.rank,
            sizes: sizes)
        let bytes = lastReport.withLock { last in
            // A report has only texts and numbers, so encoding it cannot fail.
            if last?.report != report { last = (report, (try? WireWriter.bytes(of: report)) ?? []) }
            return last?.bytes ?? []
        }
        return Outcome(value: bytes, payload: payload, number: UInt64(number))
    }

    func outcome(of parts: Agreed<(elements: ElementBuffer, counts: [Int])>) -> Outcome {
        outcome(of: parts.contributors, sizes: parts.value.counts, parts.value.elements)
    }

    typealias Work = @Sendable (OpenTeam) async throws -> Outcome

    static func begin(_ handle: UInt64, _ traits: Operation.Traits, _ prepare: () throws -> Work) -> UInt64 {
        guard !Handles.areLost else { return .max }
        let open = Result<OpenTeam, _> { try Handles.opened(handle, as: "team") }
        var traits = traits
        // For a wrong handle, the operation below throws the error.
        if traits.isBrief { traits.executor = try? open.get().poller }
        let operation = Handles.begin(traits) {
            let open = try open.get()
            let work = try prepare()
            return {
                try open.checkContact()
                do { return try await work(open) } catch {
                    try open.checkContact()
                    var outcome = error is CollectiveError ? open.outcome() : Outcome()
                    outcome.error = error
                    return outcome
                }
            }
        }
        // For a wrong handle, the operation has the error already.
        if let open = try? open.get() {
            open.lastOperation.store(operation, ordering: .sequentiallyConsistent)
            if open.isCutOff.load(ordering: .sequentiallyConsistent) { Handles[operation]?.cancel() }
        }
        return operation
    }

    /// Begins an operation on the caller's elements.
    static func begin(
        _ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ prepare: (ElementBuffer) throws -> Work
    ) -> UInt64 {
        guard !Handles.areLost else { return .max }
        let buffer = Result { try ElementBuffer(array) }
        // For a wrong array, the operation throws the error.
        let count = (try? buffer.get().count) ?? 0
        return begin(handle, .init(isBrief: count <= briefMax, borrows: true)) {
            try prepare(buffer.get())
        }
    }
}

extension Reduction {
    fileprivate init(number: Int32) throws {
        guard let reduction = Reduction(rawValue: Int(number)) else {
            throw Misuse("The reduction is \(number); it must be a lockstep_reduction.")
        }
        self = reduction
    }
}

@_cdecl("lockstep_team")
package func joinTeam(_ handle: UInt64, _ name: UnsafePointer<CChar>?, _ given: UnsafePointer<lockstep_team_options>?)
    -> UInt64
{
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let name = try String(text: name)
        let given = try required(given)
        var options = Team.Options()
        if given.name != nil { options.name = try String(text: given.name) }
        options.minimumSize = given.minimum_size
        options.onLoss = given.fails_on_loss != 0 ? .fail : .continue
        options.timeout = Duration(timeout: given.timeout) ?? options.timeout
        return { [options, size = given.size] in
            let open = OpenTeam(
                try await process.collectives().team(name, size: size, options: options), of: process as? Node)
            var outcome = open.outcome(number: open.team.isNewcomer ? 1 : 0)
            outcome.opened = open
            return outcome
        }
    }
}

@_cdecl("lockstep_census")
package func countParticipants(_ handle: UInt64, _ name: UnsafePointer<CChar>?) -> UInt64 {
    Handles.begin {
        let process: any Process = try Handles.opened(handle, as: "client or member")
        let name = try String(text: name)
        return {
            let census = try await process.collectives().census(of: name)
            return Outcome(value: try WireWriter.bytes(of: [census.participants, census.waiting]))
        }
    }
}

@_cdecl("lockstep_all_reduce")
package func allReduce(_ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ reduction: Int32) -> UInt64 {
    OpenTeam.begin(handle, array) { buffer in
        let reduction = try Reduction(number: reduction)
        return { $0.outcome(of: try await $0.team.allReduce(inPlace: buffer, reduction)) }
    }
}

@_cdecl("lockstep_reduce_scatter")
package func reduceScatter(_ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ reduction: Int32) -> UInt64 {
    OpenTeam.begin(handle, array) { buffer in
        let reduction = try Reduction(number: reduction)
        return { open in
            let chunk = try await open.team.reduceScatter(buffer: buffer, reduction)
            let (range, elements) = chunk.value
            return open.outcome(of: chunk.contributors, sizes: [range.count], elements, number: range.lowerBound)
        }
    }
}

@_cdecl("lockstep_broadcast")
package func broadcast(_ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ root: Int) -> UInt64 {
    OpenTeam.begin(handle, array) { buffer in
        { open in
            guard case let participants = open.team.participants, participants.indices.contains(root) else {
                throw Misuse(
                    "The root is \(root), and the team has \(open.team.participants.count) participants. Name the position of one."
                )
            }
            try await open.team.broadcast(inPlace: buffer, from: participants[root])
            return open.outcome(of: [participants[root]])
        }
    }
}

@_cdecl("lockstep_all_gather")
package func allGather(_ handle: UInt64, _ array: UnsafePointer<lockstep_array>?) -> UInt64 {
    OpenTeam.begin(handle, array) { buffer in { $0.outcome(of: try await $0.team.allGather(buffer: buffer)) } }
}

@_cdecl("lockstep_all_to_all")
package func allToAll(
    _ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ sizes: UnsafePointer<Int>?, _ parts: Int
) -> UInt64 {
    OpenTeam.begin(handle, array) { buffer in
        let counts = try [Int](sizes, count: parts)
        return { $0.outcome(of: try await $0.team.allToAll(buffer: buffer, counts: counts)) }
    }
}

@_cdecl("lockstep_team_barrier")
package func waitForTeam(_ handle: UInt64) -> UInt64 {
    OpenTeam.begin(handle, .init(isBrief: true)) { { $0.outcome(of: try await $0.team.barrier()) } }
}

@_cdecl("lockstep_admit")
package func admitNewcomers(_ handle: UInt64) -> UInt64 {
    OpenTeam.begin(handle, .init(isBrief: true)) {
        { open in
            let veterans = try await open.team.admit()
            open.veterans.withLock { $0 = veterans }
            return open.outcome(number: veterans == nil ? 0 : 1)
        }
    }
}

@_cdecl("lockstep_transfer_state")
package func transferState(_ handle: UInt64, _ state: lockstep_bytes) -> UInt64 {
    OpenTeam.begin(handle, Operation.Traits()) {
        let state = Blob(try [UInt8](state))
        return { open in
            guard let veterans = open.veterans.withLock({ $0.take() }) else {
                throw Misuse(
                    "The team has no newcomers. Transfer the state only after lockstep_admit has admitted some.")
            }
            return open.outcome(try await open.team.transfer(state, from: veterans).map(ElementBuffer.init(copying:)))
        }
    }
}
