@_spi(Services) import Lockstep
import LockstepCollectives
import LockstepCoordination
import LockstepObjects
import LockstepPipelines
import LockstepSettings
import Synchronization

/// This process as a client or as a member.
protocol Process: Resource {
    /// Work with the cluster's locks, elections and barriers, which may wait for the given time.
    typealias Work<Value> = @Sendable (Coordination, _ timeout: Duration?) async throws -> Value

    /// Runs `work` on the primitive `key`. The time that a client takes to open its sessions is part of a positive `timeout`.
    func coordinate<Value: Sendable>(_ key: String, timeout: Duration?, _ work: Work<Value>) async throws -> Value

    func collectives() async throws -> Collectives

    func replicatedObjects() async throws -> ReplicatedObject.Sharded

    var callTimeout: Duration { get }
}

extension Node: Process {
    func coordinate<Value: Sendable>(_ key: String, timeout: Duration?, _ work: Work<Value>) async throws -> Value {
        try await work(coordination(), timeout)
    }

    func replicatedObjects() async throws -> ReplicatedObject.Sharded { try await objects() }

    var callTimeout: Duration { configuration.callTimeout }

    func close() async throws { await leave() }
}

/// A client that opens its sessions for coordination at their first use.
final class ClientProcess: Process {
    let client: Client
    private let coordination = Mutex<Coordination?>(nil)
    /// The attempt to open the sessions. It outlasts a caller that gives up, so that callers with short timeouts succeed in the end.
    private let opening = Mutex<Task<Coordination, any Error>?>(nil)
    private let objects = Mutex<ReplicatedObject.Sharded?>(nil)

    init(_ client: Client) { self.client = client }

    func coordinate<Value: Sendable>(_ key: String, timeout: Duration?, _ work: Work<Value>) async throws -> Value {
        let start = ContinuousClock.now
        if let known = coordination.withLock({ $0 }) { return try await work(known, timeout) }
        // A timeout of zero waits for the cluster's answer, as no timeout does. So the rest of another timeout stays positive.
        let limit = timeout == .zero ? nil : timeout
        var rest: Duration? { limit.map { max($0 - (.now - start), .nanoseconds(1)) } }
        do {
            let opened = try await within(rest ?? .seconds(Int32.max)) { try await self.open().value }
            if let opened { return try await work(opened, rest ?? timeout) }
        } catch let error as LockstepError where error.code == .timedOut {
            // That error names only the rest of the time.
        }
        throw LockstepError.timedOut(key, after: timeout ?? .zero)
    }

    private func open() -> Task<Coordination, any Error> {
        opening.withLock { running in
            let task =
                running
                ?? Task.detached { [self] in
                    defer { opening.withLock { $0 = nil } }
                    if let known = coordination.withLock({ $0 }) { return known }
                    let opened = try await client.coordination()
                    coordination.withLock { $0 = opened }
                    return opened
                }
            running = task
            return task
        }
    }

    func collectives() async throws -> Collectives { try await Collectives(client) }

    func replicatedObjects() async throws -> ReplicatedObject.Sharded {
        if let known = objects.withLock({ $0 }) { return known }
        let opened = try await client.objects()
        objects.withLock { $0 = opened }
        return opened
    }

    var callTimeout: Duration { client.configuration.callTimeout }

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
                _ = try await (node.coordination(), node.collectives(), node.hostPipelines(), node.objects())
                return Outcome(opened: node, number: view?.number ?? 0)
            } catch {
                await node.leave()
                throw error
            }
        }
    }
}
