import LockstepLog
import Logging
import Synchronization

/// Decides when a node hosts all groups of its release, and tells the cluster if the node then lacks a group.
///
/// Until then a group that the node lacks keeps it from being ready, and other members wait to hand the group over to it.
/// After that the group counts as dropped by the release, or as added by a later one.
final class HostingProgress: Sendable {
    /// The time after its last call of `host` from which a running node counts as complete.
    private static let pause = Duration.seconds(1)

    private struct State {
        var callsInProgress = 0
        /// The time at which the last call of `host` ended; nil before the first.
        var lastCall: Int64?
        /// The groups that the program wants to host, and that this node has failed to host.
        var failed: Set<String> = []
        /// True if the program has called ``Node/run()``, or the node hosts its groups again after it has rejoined.
        var isRunning = false
    }

    private let registry: GroupRegistry
    private let catalogue: CatalogueFeed
    /// The time that stands in for ``pause`` until the node is running.
    private let startTimeout: Duration
    private let state = Mutex(State())

    init(_ registry: GroupRegistry, _ catalogue: CatalogueFeed, startTimeout: Duration) {
        self.registry = registry
        self.catalogue = catalogue
        self.startTimeout = startTimeout
    }

    func noteRunning() { state.withLock { $0.isRunning = true } }

    /// Runs a call of `host`.
    func track(_ group: GroupID, _ host: () async throws -> CallChannel) async throws -> CallChannel {
        state.withLock { $0.callsInProgress += 1 }
        defer {
            state.withLock {
                $0.callsInProgress = $0.callsInProgress - 1
                $0.lastCall = now()
            }
        }
        do {
            let channel = try await host()
            state.withLock { _ = $0.failed.remove(group.name) }
            return channel
        } catch {
            let isDeleted = (error as? LockstepError)?.code == .groupDeleted
            if !isDeleted, catalogue.latest.map(awaitedGroups)?.contains(group.name) == true {
                state.withLock { _ = $0.failed.insert(group.name) }
            }
            throw error
        }
    }

    /// Returns the reason why the node is not ready, if it may still host a group that the cluster or its data directory has.
    ///
    /// - Parameter excusingNewGroups: True if a group does not count that other members have only begun to create.
    func obstacle(excusingNewGroups: Bool) -> String? {
        guard let reading = catalogue.latest else { return nil }
        var groups = awaitedGroups(reading)
        if excusingNewGroups { groups.removeAll { reading.state.isBeingCreated(GroupID($0)) } }
        guard let group = groups.first, !isComplete(without: groups) else { return nil }
        if let failed = state.withLock({ $0.failed.intersection(groups).min() }) {
            return "The node has failed to host the group \"\(failed)\": see the error that `node.host` threw."
        }
        return """
            The node does not host the group "\(group)" yet. A release without that group is ready when it has called \
            `node.run()`, or has hosted no group for `joinTimeout`.
            """
    }

    private func awaitedGroups(_ reading: CatalogueFeed.Reading) -> [String] {
        let (catalogue, view) = reading
        guard view.me.role.hosts, !catalogue.complete.contains(view.me.incarnation) else { return [] }
        let stored = registry.pollers.log?.store.manifest.groups ?? [:]
        return catalogue.unhosted(in: view, stored: stored.keys)
    }

    /// Waits until the node is complete and lacks a group, and tells the cluster.
    func run() async throws {
        // The last reading in which the node lacked no group.
        var settled: UInt64?
        while true {
            // Listing the groups takes long if there are thousands, so it waits for a pause in the hosting, and is done rarely.
            try await catalogue.first { _ in catalogue.count != settled }
            let count = catalogue.count
            let groups = isHosting ? nil : catalogue.latest.map(awaitedGroups)
            guard let groups, !groups.isEmpty, isComplete(without: groups) else {
                settled = groups == [] ? count : nil
                try await sleep(for: Self.pause / 4)
                continue
            }
            registry.pollers.first.run { $0.announce(.complete) }
            return registry.logger.notice(
                "this node goes on without groups that other members host or that its data directory has; `lockstep group delete` removes a group that no release needs",
                metadata: ["groups": "\(groups.prefix(10).joined(separator: ", "))"])
        }
    }

    /// True if a call of `host` runs, or has just ended.
    private var isHosting: Bool {
        state.withLock {
            $0.callsInProgress > 0 || $0.lastCall.map { now() - $0 < Self.pause.nanoseconds / 100 } == true
        }
    }

    private func isComplete(without groups: [String]) -> Bool {
        state.withLock { state in
            guard let last = state.lastCall, state.callsInProgress == 0, state.failed.isDisjoint(with: groups) else {
                return false
            }
            return now() - last >= (state.isRunning ? Self.pause : startTimeout).nanoseconds
        }
    }
}
