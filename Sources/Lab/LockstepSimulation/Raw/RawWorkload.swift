import CLockstep
@_spi(RawGroups) import Lockstep
import LockstepProtocol

/// Programs that send bytes through raw groups, and compare the order of their deliveries.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class RawWorkload: Workload, @unchecked Sendable {
    private let books: [MessageChecker]
    private unowned let world: ClusterWorld

    init(_ world: ClusterWorld) {
        self.world = world
        books = world.scenario.groupSizes.map { _ in MessageChecker() }
    }

    /// A raw group has no state that could be lost.
    var groups: [GroupID] { [] }

    func begin(in world: ClusterWorld) {}

    func makeProgram(on engine: ClusterEngine) -> any Program {
        RawProgram(
            engine,
            zip(world.scenario.groupSizes, books).map { ($0 == .max ? .everyone : .replicas($0, atLeast: 1), $1) })
    }

    func heal() { for process in world.alive { process.engine.program.call(0, count: 2) } }

    /// True if all nodes have received the same last message, except nodes that joined after it.
    var isAtRest: Bool {
        books.allSatisfy { book in Set(world.alive.compactMap { book.last(at: $0.record.incarnation) }).count <= 1 }
    }

    var summary: String { "\(counts)" }

    func finish(isAtRest: Bool) {}

    var counts: [String: Int] { ["received": books.reduce(0) { $0 + $1.receivedCount }] }

    func dissolve() {}
}

/// The messages of one node.
///
/// `@unchecked Sendable`: one thread steps all of a simulation.
final class RawProgram: Program, @unchecked Sendable {
    private unowned let engine: ClusterEngine
    private var senders: [Sender]
    private var openCount = 0

    /// The node's part in one of the groups.
    private struct Sender {
        let placement: ReplicaPlacement
        let book: MessageChecker
        var ticks: RawGroup<RawLog>?
        /// The number of messages to send as soon as the node takes part.
        var wanted = 0
    }

    init(_ engine: ClusterEngine, _ groups: [(ReplicaPlacement, MessageChecker)]) {
        self.engine = engine
        senders = groups.map { Sender(placement: $0, book: $1) }
    }

    func begin() {
        for place in senders.indices { engine.begin { [self] in await host(place) } }
    }

    private func host(_ place: Int) async {
        let process = engine.process
        let book = senders[place].book
        let group = GroupID("ticks-\(place)")
        do {
            senders[place].ticks = try await engine.member.hostRaw(group, placement: senders[place].placement) {
                [weak engine] in
                RawLog(engine: engine, book: book)
            }
            process.note("hosts the group \(group)")
            post(senders[place].wanted, to: place)
            senders[place].wanted = 0
        } catch {
            process.note("does not host the group \(group): \(error)")
        }
    }

    func call(_ group: Int, count: Int) {
        guard !engine.hasEnded else { return }
        let place = min(group, senders.count - 1)
        if senders[place].ticks == nil { senders[place].wanted += count } else { post(count, to: place) }
        engine.process.wake()
    }

    private func post(_ count: Int, to place: Int) {
        openCount += count
        for _ in 0..<count {
            engine.begin { [self] in
                await post(to: place)
                openCount -= 1
            }
        }
    }

    private func post(to place: Int) async {
        let process = engine.process
        let book = senders[place].book
        guard let ticks = senders[place].ticks else { return }
        do {
            let size = process.world.random.pick(8...max(8, min(600, ticks.byteCountMax)))
            try await ticks.post(byteCount: size) { bytes in
                // Some messages are withdrawn while they are written.
                if process.world.random.oneIn(9) { throw Withdrawn() }
                book.fill(&bytes, from: process.record.incarnation)
            }
        } catch {
            process.note("has not sent a message: \(error)")
        }
    }

    private struct Withdrawn: Error {}

    func end() {}

    var isAtRest: Bool {
        openCount == 0
            && senders.allSatisfy { sender in
                sender.ticks != nil && sender.wanted == 0
                    && sender.book.hasReceivedAll(of: engine.process.record.incarnation)
            }
    }

    func dissolve() { for place in senders.indices { senders[place].ticks = nil } }
}

/// Takes note of the messages that a node receives.
struct RawLog: RawReceiver {
    /// The engine holds the replica.
    private(set) weak var engine: ClusterEngine?
    let book: MessageChecker

    mutating func receive(_ message: RawMessage, _ bytes: RawSpan) {
        let first = bytes.unsafeLoadUnaligned(as: UInt64.self)
        // The process may be stopped in the middle of a message.
        lockstep_note_access()
        guard let process = engine?.process else { return }
        process.world.check { try book.note(first, bytes, at: process.record.incarnation, process.name) }
    }
}
