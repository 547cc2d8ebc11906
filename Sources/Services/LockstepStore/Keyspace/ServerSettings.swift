import LockstepShards

/// The settings that Redis clients change for the whole store. A node works out each change, and shard 0 only compares and swaps.
@Wire
package struct ServerSettings: Codable, Sendable {
    /// The number of other changes after which a change gives up.
    fileprivate static let conflictsMax = 1000

    /// The number of changes.
    package fileprivate(set) var revision = 0
    package var users: [User] = []
    /// The number of the last ``RestoredUsers`` that has replaced ``users``.
    var lastRestore: UInt64?
    package var libraries: [FunctionLibrary] = []
    /// The values of `CONFIG SET`, which only the nodes read.
    package var parameters: [String: String] = [:]
    /// Nil while no keyspace notification is sent.
    package var notifications: Notifications?
    /// The token of the ``Import`` that alone may write; nil if clients may write.
    package var importer: UInt64?
    /// True while that import has loaded only a part of its dump, so that a read would miss keys.
    package var isLoading: Bool?

    package init() {}
}

extension Namespace {
    /// Returns the settings of a shard. Shard 0 has the original.
    package func serverSettings(ofShard index: Int = 0, within timeout: Duration? = nil) async throws -> ServerSettings
    {
        let all = (timeout.map(shards.within) ?? shards).shards
        let shard = try await all.shard(index).reading(.leased)
        let settings = try await (timeout.map(shard.within) ?? shard).currentSettings()
        guard settings != nil || index == 0 else { throw SettingsMissing() }
        return settings?.server ?? ServerSettings()
    }

    /// Changes the settings of all shards, and returns them. `body` runs again if another change has come in between.
    package nonisolated(nonsending) func changeServerSettings(_ body: (inout ServerSettings) throws -> Void)
        async throws -> ServerSettings
    {
        for _ in 0..<ServerSettings.conflictsMax {
            var settings = try await serverSettings()
            try body(&settings)
            settings.revision += 1
            guard let changed = try await shards.shards.shard(0).configure(settings) else { continue }
            do {
                try await shards.all.adopt(changed)
            } catch {
                throw LockstepError(
                    .outcomeUnknown, "The settings are changed, but a shard gets them only when it is back in service.",
                    cause: error)
            }
            return settings
        }
        throw LockstepError(.notExecuted, "Other clients keep changing the settings of the store. Try again.")
    }
}
