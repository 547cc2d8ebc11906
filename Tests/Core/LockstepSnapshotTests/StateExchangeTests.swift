import LockstepCoreTesting
import LockstepFabric
import LockstepProtocol
import Synchronization
import Testing

@testable import Lockstep

@Suite("State requests over broken connections")
struct StateExchangeTests {
    /// A mesh that records sent messages.
    private final class Mesh: MeshPort {
        let own = MeshNode(name: "me", incarnation: 1, process: 1, regionSize: 4096)
        let sent = Mutex<[(message: ClusterMessage, node: UInt64)]>([])
        let called = Mutex<[UInt64]>([])
        let connected = Mutex<Set<UInt64>>([])

        func connect(to node: MeshNode) { called.withLock { $0.append(node.id) } }

        func send(_ kind: UInt16, _ bytes: [UInt8], with descriptor: Descriptor?, to node: UInt64) {
            guard let message = try? ClusterMessage(bytes) else { return }
            sent.withLock { $0.append((message, node)) }
        }

        /// The nodes that were asked for a state, in order.
        var asked: [UInt64] {
            sent.withLock { sent in
                sent.compactMap { if case .giveState = $0.message { $0.node } else { nil } }
            }
        }
    }

    private func makeExchange(_ mesh: Mesh) throws -> StateExchange {
        let region = try SharedMemoryRegion(name: "exchange", size: 1 << 20)
        return StateExchange(pollers: Pollers(region, homes: [PollerHome()]), mesh: mesh) { node in
            mesh.connected.withLock { $0.contains(node) } ? .messages : nil
        }
    }

    private let sources = [2, 3].map { number in
        ClusterView.Member(
            name: "\(number)", rank: number, incarnation: UInt64(number), processID: 1, regionSize: 4096,
            peer: Peer(number))
    }

    @Test("The state is requested from another member when the first disconnects")
    func isAskedOfAnotherWhenTheFirstIsOutOfReach() async throws {
        let mesh = Mesh()
        mesh.connected.withLock { $0 = [2, 3] }
        let exchange = try makeExchange(mesh)
        exchange.ask(sources, for: "ledger", groupIndex: 1, in: 1)
        #expect(mesh.asked == [2])
        mesh.connected.withLock { $0 = [3] }
        exchange.noteDisconnected(2)
        while mesh.asked.count < 2 { try await Task.yieldUnlessCancelled() }
        #expect(mesh.asked == [2, 3])
        exchange.close()
    }

    @Test("The state is requested as soon as a source reconnects")
    func stateIsRequestedWhenASourceReconnects() async throws {
        let mesh = Mesh()
        let exchange = try makeExchange(mesh)
        exchange.ask(sources, for: "ledger", groupIndex: 1, in: 1)
        while mesh.called.withLock({ Set($0) }) != [2, 3] { try await Task.yieldUnlessCancelled() }
        #expect(mesh.asked.isEmpty)
        mesh.connected.withLock { $0 = [3] }
        while mesh.asked.isEmpty { try await Task.yieldUnlessCancelled() }
        #expect(mesh.asked == [3])
        exchange.close()
    }
}
