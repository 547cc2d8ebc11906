import LockstepLog
import Logging
import Synchronization

/// One incarnation's part in the deletion of groups. ``Deletions`` describes the rounds.
struct GroupDeleter: Sendable {
    let registry: GroupRegistry
    let catalogue: CatalogueFeed
    let configuration: NodeConfiguration
    /// True if the node has joined with a log that may have been deleted, or with the record of a deletion.
    private let needsRound: Bool

    /// The number of deletions in one message of the catalogue.
    private static let historiesPerMessage = 50

    private var manifest: Manifest? { registry.pollers.log?.store.manifest }

    init(registry: GroupRegistry, catalogue: CatalogueFeed, configuration: NodeConfiguration) {
        self.registry = registry
        self.catalogue = catalogue
        self.configuration = configuration
        let manifest = registry.pollers.log?.store.manifest
        needsRound = manifest?.deleted != nil || manifest?.groups.values.contains { $0.stored.vote.origin != 0 } == true
    }

    // MARK: - Requests

    /// Deletes a group, and returns when every member has removed it.
    func delete(_ group: GroupID, within timeout: Duration) async throws {
        try group.check()
        let deadline = timeout.deadline
        let (state, view) = try await settle(by: deadline)
        let isDurable = state.durable(group) != nil || manifest?.groups[group.name] != nil
        guard !isDurable || view.members.count(where: \.role.hosts) > configuration.expecting / 2 else {
            throw LockstepError(
                .notExecuted,
                """
                "\(group)" was not deleted: the view has the data directories of no majority of the \
                \(configuration.expecting) expected nodes, so the others could recover the group. Start the missing nodes.
                """)
        }
        let known = state.deletions.all(of: group)
        try await registry.send(.deletion(.request(group: group.name)), by: deadline)
        registry.logger.notice("a group is deleted", metadata: ["group": "\(group)"])
        do {
            let done = try await catalogue.first(by: deadline) {
                !$0.state.deletions.all(of: group).isSubset(of: known) && $0.state.deletions.closing[group.name] == nil
            }
            if done == nil { throw timedOut }
        } catch let error as LockstepError {
            throw LockstepError(
                .outcomeUnknown,
                "\"\(group)\" may not be deleted on all members. Repeat the deletion until it succeeds. Cause: \(error.message)",
                cause: error)
        }
    }

    /// Returns true if the cluster or this node's data directory has a group of a name.
    func knows(_ group: GroupID) -> Bool {
        catalogue.latest?.state.contains(group) == true || manifest?.groups[group.name] != nil
    }

    /// Waits until the members have removed every former group of a name, and returns the cluster's deletions.
    ///
    /// A node with a log of the group first hears from all data directories: one of them may know that it was deleted.
    func waitUntilFree(_ group: GroupID, by deadline: Int64) async throws -> Deletions {
        let hasLog = needsRound && manifest?.groups[group.name] != nil
        let reading = try await catalogue.first(by: deadline) { state, view in
            let deletions = state.deletions
            return deletions.closing[group.name] == nil
                && (!hasLog || deletions.round > 0 && deletions.isSettled(in: view))
        }
        guard let reading else { throw timedOut }
        return reading.state.deletions
    }

    private func settle(by deadline: Int64) async throws -> CatalogueFeed.Reading {
        guard
            let reading = try await catalogue.first(by: deadline, where: { $0.state.deletions.isSettled(in: $0.view) })
        else { throw timedOut }
        return reading
    }

    private var timedOut: LockstepError {
        let awaited = catalogue.latest.map { $0.state.deletions.awaited(in: $0.view).map(\.name) } ?? []
        let members = awaited.isEmpty ? "The members" : "The members \(awaited.joined(separator: ", "))"
        return LockstepError(
            .timedOut,
            """
            \(members) have not confirmed in time which groups are deleted. Check with `lockstep status` that a majority is \
            running, and check their disks.
            """)
    }

    private func report(_ update: Deletions.Update) async throws { try await registry.report(.deletion(update)) }

    // MARK: - Rounds

    /// Takes part in each round, until the node is out of its cluster.
    func run() async throws {
        guard configuration.role.hosts else { return }
        let first = try await catalogue.first { _ in true }.state.deletions
        if needsRound {
            if first.round == 0 { try await report(.recorded([])) }
            try await report(first.lacking(manifest?.deleted ?? []))
        }
        var done: UInt64 = 0
        var places = [(place: GroupPlace, channel: CallChannel)]()
        while true {
            let (state, view) = try await catalogue.first { state, view in
                state.deletions.round > done
                    ? !state.runsDeletedGroup : !places.isEmpty && state.deletions.isSettled(in: view)
            }
            guard state.deletions.round > done else {
                // No member reads the memory any more.
                for (place, channel) in exchange(&places, with: []) where !channel.queue.isWritten(at: place) {
                    registry.giveBack(place, near: channel.queue.poller.home)
                }
                continue
            }
            for channel in try await carryOut(state.deletions) {
                let place = state.deletions.closing[channel.group.name]?.places[view.me.incarnation]
                if let place { places.append((place, channel)) }
            }
            done = state.deletions.round
            try await report(.done(round: done))
        }
    }

    private func report(_ histories: [DeletedHistory]) async throws {
        for start in stride(from: 0, to: histories.count, by: Self.historiesPerMessage) {
            try await report(.recorded(Array(histories[start...].prefix(Self.historiesPerMessage))))
        }
    }

    /// Closes the deleted groups, erases their logs, and returns the channels that were closed.
    private func carryOut(_ deletions: Deletions) async throws -> [CallChannel] {
        let deleted = Set(deletions.histories)
        func storedHistories() -> [DeletedHistory] {
            (manifest?.groups ?? [:]).map { DeletedHistory(group: $0, origin: $1.stored.vote.origin) }
        }
        let groups = Set(deletions.closing.keys).union(storedHistories().filter(deleted.contains).map(\.group))
        defer { for group in groups { registry.endDeleting(GroupID(group)) } }
        var closed: [CallChannel] = []
        for group in groups {
            guard let channel = try await registry.beginDeleting(GroupID(group)) else { continue }
            await close(channel)
            closed.append(channel)
        }
        guard let log = registry.pollers.log else { return closed }
        // The closed groups may have queued their first votes.
        if !closed.isEmpty, groups.contains(where: { manifest?.groups[$0] != nil }) { try await log.write { _ in } }
        let erased = storedHistories().filter {
            deleted.contains($0) || deletions.closing[$0.group]?.erasesAnyLog == true
        }
        // Only the directories know the history of a group that no member hosts.
        let news = deletions.lacking(erased.filter { $0.origin != 0 })
        let recorded = manifest?.deleted ?? []
        if !erased.isEmpty || !deleted.isSubset(of: recorded) {
            let time = registry.clock.present.nanoseconds
            let kept = recorded.filter { !deleted.contains($0) } + deletions.histories + news
            try await log.write { store in
                try store.remove(erased.map(\.group), recording: kept.suffix(DeletedHistory.countMax), at: time)
                for history in erased { CrashNote(of: history.group, on: store.disk)?.remove() }
            }
        }
        for history in erased {
            log.acceptedLosses.withLock { _ = $0.remove(history.group) }
            registry.logger.notice("the log of a deleted group is erased", metadata: ["group": "\(history.group)"])
        }
        try await report(news)
        return closed
    }

    private func close(_ channel: CallChannel) async {
        let group = channel.group
        let pollers = registry.pollers
        await withCheckedContinuation { (closed: CheckedContinuation<Void, Never>) in
            // In order, so that the group's poller has ended the view in which the group ran.
            pollers.runInOrder(
                {
                    if $0.poller === channel.queue.poller {
                        $0.remove(groupIndex: channel.groupIndex, because: .deleted(group))
                    }
                },
                then: { closed.resume() })
        }
        pollers.forget(group, groupIndex: channel.groupIndex)
        channel.past.withLock { $0 = nil }
        // The signer must not go on with a later log of this name.
        pollers.log?[group]?.applied.store(0, ordering: .relaxed)
        pollers.log?[group] = nil
    }
}

extension GroupRegistry {
    /// Sends an update to the catalogue, and waits until it has run.
    func send(_ update: CatalogueUpdate, by deadline: Int64) async throws {
        try await catalogueQueue.call(update.encoded(), deadline: deadline, returning: Void.self)
    }

    /// Sends an update that may run twice, until it has run.
    func report(_ update: CatalogueUpdate) async throws {
        while true {
            do {
                return try await send(update, by: .max)
            } catch let error as LockstepError where error.isUnavailable && !error.isMemberOut {
                try await sleep(for: .milliseconds(10))
            }
        }
    }
}

extension SendQueue {
    /// Returns true if a task still writes a message of an ended view into some memory.
    fileprivate func isWritten(at place: GroupPlace) -> Bool {
        state.withLock { state in (0..<RingPlaces.count).contains { state.stale.isWritten(at: place.ring(at: $0)) } }
    }
}

extension NodeLog {
    /// Changes the store on the writing thread, after all earlier work. An error ends the node.
    func write(_ change: @escaping @Sendable (LogStore) throws -> Void) async throws {
        try start()
        try await withCheckedThrowingContinuation { (done: CheckedContinuation<Void, any Error>) in
            write(change) { failure in if let failure { done.resume(throwing: failure) } else { done.resume() } }
        }
    }
}
