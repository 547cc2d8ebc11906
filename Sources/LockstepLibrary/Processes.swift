import Lockstep
import LockstepCollectives
import LockstepCoordination
import LockstepPipelines
import LockstepSettings
import Synchronization

/// This process as a client or as a member.
protocol Process: Resource {
    /// Runs `body` with the cluster's locks, elections and barriers.
    func withCoordination<Value: Sendable>(_ body: @Sendable (Coordination) async throws -> Value) async throws -> Value

    func collectives() async throws -> Collectives
}

extension Node: Process {
    func withCoordination<Value: Sendable>(_ body: @Sendable (Coordination) async throws -> Value) async throws -> Value
    {
        try await body(coordination())
    }

    func close() async throws { await leave() }
}

/// A client that opens its sessions for coordination at their first use, and again after they have expired.
final class ClientProcess: Process {
    let client: Client
    private let coordination = Mutex<Coordination?>(nil)

    init(_ client: Client) { self.client = client }

    func withCoordination<Value: Sendable>(_ body: @Sendable (Coordination) async throws -> Value) async throws -> Value
    {
        if let known = coordination.withLock({ $0 }) {
            do {
                return try await body(known)
            } catch let error as LockstepError where error.code == .sessionExpired {
                coordination.withLock { if $0 === known { $0 = nil } }
                return try await withCoordination(body)
            }
        }
        let opened = try await client.coordination()
        return try await body(
            coordination.withLock { known in
                known = known ?? opened
                return known ?? opened
            })
    }

    func collectives() async throws -> Collectives { try await Collectives(client) }

    func close() async throws { await client.close() }
}

extension NodeSettings {
    fileprivate init(overriddenBy lines: UnsafePointer<UnsafePointer<CChar>?>?) throws {
        self.init()
        for line in try [String](texts: lines) { override(with: line) }
    }
}

@_cdecl("lockstep_client")
package func connectClient(_ settings: UnsafePointer<UnsafePointer<CChar>?>?, _ sessionTimeout: Double) -> UInt64 {
    Handles.begin(.init()) {
        var configuration = try NodeSettings(overriddenBy: settings).clientConfiguration()
        configuration.sessionTimeout = Duration(timeout: sessionTimeout) ?? configuration.sessionTimeout
        // An event loop may be busy with thousands of calls before it reads their changes.
        configuration.changesKept = 1 << 16
        return { [configuration] in Outcome(opened: ClientProcess(try await Client.connect(configuration))) }
    }
}

@_cdecl("lockstep_member")
package func joinCluster(_ settings: UnsafePointer<UnsafePointer<CChar>?>?) -> UInt64 {
    Handles.begin(.init()) {
        var settings = try NodeSettings(overriddenBy: settings)
        settings.fallBack("LOCKSTEP_FAILURE_TIMEOUT", to: "2s")
        let configuration = try settings.configuration()
        return {
            let node = try await Node.join(configuration)
            do {
                let view = await node.views.first { _ in true }
                _ = try await (node.coordination(.init(on: node)), node.collectives(), node.hostPipelines())
                return Outcome(opened: node, number: view?.number ?? 0)
            } catch {
                await node.leave()
                throw error
            }
        }
    }
}
