import LockstepLog
import Synchronization

/// One incarnation's part in revoking credentials and in keeping removed nodes out. `docs/internals/handshake.md` has the rules.
final class DenialKeeper: Sendable {
    private static let subjectsPerMessage = 50
    /// The most names that the refusal of an unknown name lists.
    private static let listedNamesMax = 20

    private let registry: GroupRegistry
    private let catalogue: CatalogueFeed
    private let configuration: NodeConfiguration
    /// The denials with which this node has joined.
    private let stored: Denials
    /// True once all members of one view have reported their denials. After a restart, only another node may know of a revocation.
    private let hasHeardAll = Atomic(false)

    init(registry: GroupRegistry, catalogue: CatalogueFeed, configuration: NodeConfiguration) {
        self.registry = registry
        self.catalogue = catalogue
        self.configuration = configuration
        stored = registry.pollers.log?.store.manifest.denials ?? Denials()
    }

    /// All denials that this node knows.
    var denials: Denials { stored.merging(catalogue.denials ?? Denials()) }

    /// Returns true if credentials are revoked; nil while this node cannot tell.
    func isRevoked(_ name: String) -> Bool? {
        if !hasHeardAll.load(ordering: .acquiring) {
            guard let (state, view) = catalogue.latest, state.denialLedger.isComplete(in: view) else { return nil }
            hasHeardAll.store(true, ordering: .releasing)
        }
        return catalogue.denials?.denies(.credentials(name))
    }

    /// Tells all members that the credentials of a name have connected.
    func noteUse(of name: String) {
        guard catalogue.latest?.state.denialLedger.takes(usedName: name) == true else { return }
        // If the report fails, the next connection with this name repeats the report.
        Task { try? await registry.report(.denial(.used(name: name))) }
    }

    // MARK: - Orders

    /// Throws unless the credentials of a name have connected, or are revoked. The revocation of a misspelled name would lock no client out.
    func checkIsKnown(_ name: String) throws(LockstepError) {
        let used = catalogue.latest?.state.denialLedger.usedNames ?? []
        if used.contains(name) || denials.denies(.credentials(name)) { return }
        let listed = used.sorted().prefix(Self.listedNamesMax).map { "\"\($0)\"" }.joined(separator: ", ")
        let hint = used.isEmpty ? "" : " The names that have connected include \(listed)."
        throw LockstepError(
            .notExecuted,
            """
            Nothing is revoked, because no credentials with the name "\(name)" have connected since the cluster last started.\(hint) \
            Check the spelling. If the name is right, repeat the command with --force.
            """)
    }

    /// Revokes credentials, and returns when no restart can undo that.
    func revoke(_ name: String, by deadline: Int64) async throws {
        guard configuration.dataDirectory != nil else {
            throw LockstepError(
                .invalidConfiguration,
                "A restart would undo the revocation, because this node has no data directory. Ask a node that has one, or change the cluster key."
            )
        }
        let (state, view) = try await settle(change(.credentials(name), isDenied: true), by: deadline)
        guard state.denialLedger.durableCount(in: view) > configuration.expecting / 2 else {
            throw LockstepError(
                .outcomeUnknown,
                """
                The members refuse "\(name)" now, but their data directories are no majority of the \(configuration.expecting) expected nodes, so a \
                restart could undo that. Start the missing nodes, and repeat the command.
                """)
        }
    }

    /// Returns the change for an order.
    func change(_ subject: Denials.Subject, isDenied: Bool) throws(LockstepError) -> Denials {
        let denials = denials
        guard denials.hasRoom(for: subject) else {
            throw LockstepError(
                .notExecuted,
                "The cluster remembers \(Denials.countMax) names already, which is the limit. Drain the node, or change the cluster key."
            )
        }
        return denials.change(subject, isDenied: isDenied)
    }

    /// Makes a change, and returns the reading in which all members have recorded it.
    @discardableResult
    func settle(_ change: Denials, by deadline: Int64) async throws -> CatalogueFeed.Reading {
        try await registry.send(.denial(.merge(change)), by: deadline)
        let reading = try await catalogue.first(by: deadline) {
            $0.state.denialLedger.denials.includes(change) && $0.state.denialLedger.isSettled(in: $0.view)
        }
        guard let reading else {
            throw LockstepError(
                .outcomeUnknown,
                "Not all members have recorded the order in time. Check their disks, and repeat the command.")
        }
        return reading
    }

    // MARK: - Following the catalogue

    /// Waits until the catalogue has this node's denials. A node that has missed them thus learns them before a group recovers.
    func waitUntilReported(by deadline: Int64) async throws {
        guard !denials.denies(.node(configuration.name)) else {
            throw LockstepError(
                .notMember,
                "An operator has removed this node. Let it join with `lockstep admit \(configuration.name)`.")
        }
        guard stored.version > 0 else { return }
        guard
            try await catalogue.first(by: deadline, where: { $0.state.denialLedger.denials.includes(self.stored) })
                != nil
        else {
            throw LockstepError(
                .timedOut,
                "The members have not confirmed in time who is denied. Check with `lockstep status` that a majority is running."
            )
        }
    }

    /// Reports this node's denials, and records those of the cluster. Returns if this node itself has been removed.
    ///
    /// - Parameter enforce: Ends the connections of revoked credentials.
    /// - Throws: The reason why the node is out of its cluster.
    func run(enforce: () -> Void) async throws {
        let first = try await catalogue.first { _ in true }.state.denialLedger.denials
        for part in stored.news(for: first, inPartsOf: Self.subjectsPerMessage) {
            try await registry.report(.denial(.merge(part)))
        }
        var version = 0
        try await reportRecorded(version)
        while true {
            let common = try await catalogue.first { $0.state.denialLedger.denials.version > version }.state
                .denialLedger.denials
            let all = stored.merging(common)
            if all.denies(.node(configuration.name)) { return }
            enforce()
            if let log = registry.pollers.log, log.store.manifest.denials != all {
                try await log.write { store in try store.change { $0.denials = all } }
            }
            version = common.version
            try await reportRecorded(version)
        }
    }

    private func reportRecorded(_ version: Int) async throws {
        guard configuration.role.hosts else { return }
        try await registry.report(.denial(.recorded(version: version, isDurable: registry.pollers.log != nil)))
    }
}
