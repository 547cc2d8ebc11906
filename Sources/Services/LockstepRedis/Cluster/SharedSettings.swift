import Lockstep
import LockstepStore

/// This node's copy of the users, the functions and the parameters of the whole store.
@RedisLoop
final class SharedSettings {
    private static let readTimeout = Duration.milliseconds(500)

    private(set) var current = ServerSettings()
    /// False until the settings were read once. No client is admitted meanwhile, because its rights are unknown.
    private(set) var areKnown = false
    var onChange: (() -> Void)?
    private let namespace: Namespace
    private let dispatcher: Dispatcher
    private let broadcaster: Broadcaster

    init(of namespace: Namespace, _ dispatcher: Dispatcher, _ broadcaster: Broadcaster) {
        self.namespace = namespace
        self.dispatcher = dispatcher
        self.broadcaster = broadcaster
    }

    subscript(parameter: Parameter) -> String { current.parameters[parameter.rawValue] ?? parameter.defaultValue }

    func adopt(_ settings: ServerSettings) {
        guard !areKnown || settings.revision > current.revision else { return }
        current = settings
        areKnown = true
        onChange?()
    }

    /// Reads the settings from shard 0. A node that starts while that shard is down takes the copy of another shard.
    func refresh() async {
        for shard in dispatcher.activeShards.union([0]).sorted() where !areKnown || shard == 0 && dispatcher.isInContact
        {
            // The node keeps its copy, and tries again in a second.
            if let settings = try? await namespace.serverSettings(ofShard: shard, within: Self.readTimeout) {
                adopt(settings)
            }
        }
    }

    /// Changes the settings on all nodes. `body` may run several times.
    func change(_ body: (inout ServerSettings) throws -> Void) async throws {
        let changed = try await namespace.changeServerSettings(body)
        adopt(changed)
        await broadcaster.hint(.settings(changed))
    }
}
