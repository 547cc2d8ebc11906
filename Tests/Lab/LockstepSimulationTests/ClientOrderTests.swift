import LockstepFabric
import LockstepProtocol
import Synchronization
import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepControlPlane
@testable import LockstepFixtures
@testable import LockstepSimulation

/// Clients whose members are scripted by the test.
@Suite("The order of a client's updates")
struct ClientOrderTests {
    /// A query may have crashed its member, so the client waits for that connection to end. Its updates must not wait there.
    @Test("A client's updates keep their order when a member with a pending query is removed")
    func isKeptWhenAMemberIsLeftOutThatHasAQuery() {
        let sequences = SimulatedProcess.runAlone {
            let stage = Stage(members: 2)
            let ledger = stage.open()
            stage.run { _ = try await ledger.lines() }
            for number in 0..<3 { stage.run { try await ledger.note("\(number)") } }
            #expect(stage.members[0].updates == [0, 1, 2])
            stage.members[1].tellView(2, of: [stage.members[1]])
            stage.run { try await ledger.note("3") }
            return stage.members[1].updates
        }
        #expect(sequences == [0, 1, 2, 3])
    }

    /// Later ones may still be on their way through the member that has refused the first.
    @Test("A client's updates keep their order when a member refuses them")
    func isKeptWhenAMemberRefusesSome() {
        let sequences = SimulatedProcess.runAlone {
            let stage = Stage(members: 2)
            let ledger = stage.open()
            for number in 0..<3 { stage.run { try await ledger.note("\(number)") } }
            stage.members[0].refuse(0)
            #expect(stage.members[1].updates == [])
            for number in 1..<3 as Range<UInt64> { stage.members[0].refuse(number) }
            stage.run { try await ledger.note("3") }
            return stage.members[1].updates
        }
        #expect(sequences == [0, 1, 2, 3])
    }
}

@Suite("A client's choice of member")
struct ClientChoiceTests {
    @Test("A client moves its updates and its watch when its member loses the majority")
    func movesWithTheMajority() {
        let (updates, watches) = SimulatedProcess.runAlone {
            let stage = Stage(members: 3)
            let ledger = stage.open()
            stage.run { _ = ledger.group.changes }
            stage.wait(.seconds(12))
            stage.run { try await ledger.note("0") }
            stage.members[0].tellView(1, of: stage.members, hasMajority: false)
            stage.wait(.seconds(1))
            stage.run { try await ledger.note("1") }
            return (stage.members.map(\.updates), stage.members.map(\.watches.count))
        }
        #expect(updates == [[0], [0, 1], []] && watches == [1, 1, 0])
    }

    /// The new cluster has a lower view number, and the member that stays behind keeps answering.
    @Test("An idle client finds a new cluster at an address that is no seed, and asks for its session there")
    func findsANewCluster() {
        let (members, keeps) = SimulatedProcess.runAlone {
            let stage = Stage(members: 3, seeds: 1)
            let ledger = stage.open()
            for member in stage.members { member.tellView(9, of: stage.members) }
            stage.members[1].end()
            stage.members[2].restart()
            stage.members[0].tellView(9, of: stage.members[...1], hasMajority: false)
            stage.members[2].tellView(1, of: [stage.members[2]])
            stage.wait(.seconds(1))
            return withExtendedLifetime(ledger) { (stage.view, stage.members[2].keeps) }
        }
        #expect(members == ["m2"] && keeps == 1)
    }

    @Test("A member keeps no watch for a session that has ended")
    func endsItsWatches() {
        let counts = SimulatedProcess.runAlone {
            let stage = Stage(members: 1)
            let ledger = stage.open()
            stage.run { _ = ledger.group.changes }
            let before = stage.members[0].watches.count
            stage.run { ledger.group.abandonSession() }
            return [before, stage.members[0].watches.count]
        }
        #expect(counts == [1, 0])
    }

    @Test("A client does not keep a session alive that it has failed to close")
    func dropsAnUnclosedSession() {
        let keeps = SimulatedProcess.runAlone {
            let stage = Stage(members: 1)
            _ = stage.open()
            stage.wait(.seconds(31))
            let before = stage.members[0].keeps
            stage.wait(.seconds(30))
            return stage.members[0].keeps - before
        }
        #expect(keeps == 0)
    }
}

/// A client, and members that record its requests.
///
/// `@unchecked Sendable`: one thread steps all of it.
private final class Stage: @unchecked Sendable {
    private(set) var members: [ScriptedMember] = []
    private var client: SimulatedClient?
    private var connected: Client?
    private var time: Int64 = 1_000_000_000

    init(members count: Int, seeds: Int = .max) {
        members = (0..<count).map { ScriptedMember($0, on: self) }
        for member in members { member.tellView(1, of: members) }
        var configuration = ClientConfiguration(cluster: SimulatedMember.cluster)
        configuration.seeds = members.prefix(seeds).map(\.address)
        do {
            client = try SimulatedClient(configuration, seed: 1, at: time) { [weak self] address in
                self?.members.first { $0.address == address }?.connect()
            }
        } catch {
            preconditionFailure("a test needs a few descriptors: \(error)")
        }
    }

    deinit { client?.end() }

    /// Opens a session with a group that the members have.
    func open() -> Ledger.Handle {
        let handle = Mutex<Ledger.Handle?>(nil)
        run { [self] in
            guard let client else { return }
            connected = try await client.connect()
            let ledger = try await connected?.group(Ledger.self, "ledger")
            handle.withLock { $0 = ledger }
        }
        guard let ledger = handle.withLock({ $0 }) else { preconditionFailure("every member opens sessions") }
        return ledger
    }

    /// Starts a task of the client, and runs the client and all members until they are idle.
    func run(_ body: @escaping @Sendable () async throws -> Void) {
        client?.process.enter(at: time)
        Task { try await body() }
        settle()
    }

    /// The names of the members that the client knows.
    var view: [String] { connected?.members.map(\.name) ?? [] }

    /// Lets time pass, in steps of a quarter of a second.
    func wait(_ duration: Duration) {
        for _ in 0..<duration.nanoseconds / 250_000_000 {
            time += 250_000_000
            settle()
        }
    }

    func settle() {
        for _ in 0..<20 {
            time += 1_000
            client?.process.enter(at: time)
            while client?.process.runNext() == true {}
            client?.step()
            for member in members { member.listen() }
        }
    }
}

/// A member that opens, keeps and watches sessions, and answers nothing else by itself.
private final class ScriptedMember {
    private(set) var node: MeshNode
    let address: NodeAddress
    private unowned let stage: Stage
    private var connection: Connection<ClientMessage>?
    private var view: ClientMessage?
    /// The client's requests, with the numbers of their updates, in order of arrival.
    private var requests: [(number: UInt64, sequence: UInt64)] = []
    private(set) var watches: Set<SessionKey> = []
    /// The number of keep-alive requests.
    private(set) var keeps = 0
    private var runs = true

    init(_ index: Int, on stage: Stage) {
        self.stage = stage
        address = SimulatedMember.address(of: Peer(index))
        node = MeshNode(
            name: "m\(index)", incarnation: UInt64(index + 1), process: 1, regionSize: 4096, address: address)
    }

    var updates: [UInt64] { requests.map(\.sequence) }

    func end() {
        runs = false
        connection = nil
    }

    /// Becomes another incarnation at the same address.
    func restart() {
        node = MeshNode(
            name: node.name, incarnation: node.incarnation + 100, process: 1, regionSize: 4096, address: address)
        connection = nil
        view = nil
    }

    func tellView(_ number: UInt64, of members: some Sequence<ScriptedMember>, hasMajority: Bool = true) {
        let message = ClientMessage.members(
            view: number, speaker: node.incarnation, hasMajority: hasMajority, valueLimitBytes: 1 << 20,
            members.map(\.node))
        view = message
        guard let connection else { return }
        _ = connection.send(message)
        stage.settle()
    }

    func refuse(_ sequence: UInt64) {
        guard let request = requests.first(where: { $0.sequence == sequence }) else { return }
        _ = connection?.send(.refusal(request.number, because: LockstepError(.left)))
        stage.settle()
    }

    func connect() -> SimulatedSocket? {
        guard runs else { return nil }
        let ends = Ends()
        do {
            let near = try SimulatedSocket { ends.far?.arrive($0) }
            let far = try SimulatedSocket { ends.near?.arrive($0) }
            ends.near = near
            ends.far = far
            let address = ClientAddress.remote(in: SimulatedMember.cluster)
            connection = Connection(far, Handshake(as: .called, at: address, key: SimulatedMember.key))
            return near
        } catch {
            preconditionFailure("a test needs a few descriptors: \(error)")
        }
    }

    private final class Ends {
        weak var near: SimulatedSocket?
        weak var far: SimulatedSocket?
    }

    private func confirm(_ request: UInt64) {
        _ = connection?.send(.answer(request, ClientAnswer(version: 1, outcome: .result([]))))
    }

    func listen() {
        while case .message(let message, _)? = connection?.receive() {
            switch message {
            case .hello: if let view { _ = connection?.send(view) }
            case .request(let number, .open): confirm(number)
            case .request(let number, .keep):
                keeps += 1
                confirm(number)
            case .request(let number, .watch(_, let session, _)):
                watches.insert(session)
                confirm(number)
            case .unwatch(let session): watches.remove(session)
            case .request(let number, .update(_, let id, _, _, _, _)): requests.append((number, id.sequence))
            case .ping: _ = connection?.send(.pong)
            default: break
            }
        }
    }
}
