import CLockstepLibrary
import Lockstep
import LockstepCollectives
import Synchronization

/// The `value` of a team's operation.
@Wire
private struct TeamReport: Codable {
    let contributors: [String]
    let participants: [String]
    let rank: Int
    let sizes: [Int]
}

private final class OpenTeam: Resource {
    /// The most elements of an operation that may run in an event loop.
    private static let briefMax = 1 << 14

    let team: Team
    /// The participants that owe newcomers the state, between `lockstep_admit` and `lockstep_transfer_state`.
    let veterans: Mutex<[Participant]?>

    init(_ team: Team) {
        self.team = team
        veterans = Mutex(team.veterans)
    }

    func close() async throws { await team.leave() }

    func outcome(
        of contributors: [Participant] = [], sizes: [Int] = [], _ payload: ElementBuffer? = nil, number: Int = 0
    ) -> Outcome {
        let report = TeamReport(
            contributors: contributors.map(\.name), participants: team.participants.map(\.name), rank: team.rank,
            sizes: sizes)
        return Outcome(value: (try? WireWriter.bytes(of: report)) ?? [], payload: payload, number: UInt64(number))
    }

    func outcome(of parts: Agreed<(elements: ElementBuffer, counts: [Int])>) -> Outcome {
        outcome(of: parts.contributors, sizes: parts.value.counts, parts.value.elements)
    }

    typealias Work = @Sendable (OpenTeam) async throws -> Outcome

    static func begin(_ handle: UInt64, _ traits: Operation.Traits, _ prepare: () throws -> Work) -> UInt64 {
        Handles.begin(traits) {
            let (open, work): (OpenTeam, _) = (try Handles.opened(handle, as: "team"), try prepare())
            return {
                do { return try await work(open) } catch let error as CollectiveError {
                    var outcome = open.outcome()
                    outcome.error = error
                    return outcome
                }
            }
        }
    }

    /// Begins an operation on the caller's elements.
    static func begin(
        _ handle: UInt64, _ array: UnsafePointer<lockstep_array>?, _ prepare: (ElementBuffer) throws -> Work
    ) -> UInt64 {
        guard !Handles.areLost else { return .max }
        let buffer = Result { try ElementBuffer(array) }
        return begin(handle, .init(isBrief: (try? buffer.get().count) ?? 0 <= briefMax, borrows: true)) {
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
        let (process, name): (any Process, _) = (
            try Handles.opened(handle, as: "client or member"), try String(text: name)
        )
        var (given, options) = (try required(given), Team.Options())
        if given.name != nil { options.name = try String(text: given.name) }
        (options.minimumSize, options.onLoss) = (given.minimum_size, given.fails_on_loss != 0 ? .fail : .continue)
        options.timeout = Duration(timeout: given.timeout) ?? options.timeout
        return { [options, size = given.size] in
            let open = OpenTeam(try await process.team(name, size: size, options: options))
            var outcome = open.outcome(number: open.team.isNewcomer ? 1 : 0)
            outcome.opened = open
            return outcome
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
