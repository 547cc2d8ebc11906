// The members of an upgrade run two releases, and a new release replays the log of an old release.
extension ShardUpdate {
    /// The time between two looks at the messages that wait for a higher level. A new level causes no update by itself.
    private static let levelPause = Duration.milliseconds(100)

    // MARK: - The forms of entries

    /// A function that returns entries in the form that every release in the group can read now.
    var outgoing: @Sendable ([MapEntries]) throws -> [MapEntries] {
        guard injectedBug != .newFormEarly else { return { $0 } }
        return { [forms = shard.keyedMaps, log = shard.log, level = system.context.level] entries in
            try entries.map {
                try forms.downgrade($0, to: level) {
                    log?.error("an entry cannot travel until the upgrade is complete", because: $0.message)
                }
            }
        }
    }

    /// Brings the additions of some work to the forms of this release.
    func upgradeAdditions(of work: inout KeyedMapVisit) {
        guard injectedBug != .noMigration else { return }
        for entries in exchange(&work.additions, with: []) {
            do {
                if let upgraded = try shard.keyedMaps.upgrade(entries) {
                    work.additions.append(upgraded)
                } else {
                    // `host` refuses a release that lacks a map of an earlier release, so a later release has added this map.
                    shard.log?.error(
                        "this release cannot hold the entries of a new keyed map",
                        because:
                            "\"\(entries.name)\" was written before all members had it. Write it only from its level on."
                    )
                }
            } catch {
                work.unreadable.append(entries)
            }
        }
    }

    // MARK: - The levels of messages

    /// Returns the level that a group needs to take a message with some entries that this shard sends now.
    func level(of entries: [MapEntries]) -> Int {
        guard injectedBug != .newFormEarly else { return system.context.level }
        return entries.reduce(system.context.level) { max($0, shard.keyedMaps.level(of: $1)) }
    }

    /// Takes a message, or keeps it until this group has the message's level. The levels of the shards need not rise at the same moment.
    func receiveAtItsLevel(_ message: ShardMessage) throws {
        let hasTimer = shard.state.awaitingLevel != nil
        try receiveReady(among: (shard.state.awaitingLevel ?? []) + [message])
        if !hasTimer { planRetry() }
    }

    /// Takes the waiting messages whose level this group has reached.
    func retryMessages() throws {
        try receiveReady(among: shard.state.awaitingLevel ?? [])
        planRetry()
    }

    private func receiveReady(among messages: [ShardMessage]) throws {
        var ready: [ShardMessage] = []
        var waiting: [ShardMessage] = []
        var delayedSenders: Set<Int> = []
        for message in messages {
            if let level = message.level, level > system.context.level { delayedSenders.insert(message.from) }
            if delayedSenders.contains(message.from) { waiting.append(message) } else { ready.append(message) }
        }
        shard.state.awaitingLevel = waiting.isEmpty ? nil : waiting
        for message in ready { try receive(message) }
    }

    private func planRetry() {
        guard shard.state.awaitingLevel != nil else { return }
        shard.log?.error(
            "messages of other shards wait for this shard's level",
            because:
                "A member that hosts this shard runs an earlier release than the other shards. Upgrade or stop that member."
        )
        let outlet = Outlet(system, TimerPlan(due: system.context.now + Self.levelPause))
        _ = outlet.leave(ShardMethod.retry.number) { try $0.add([UInt8]()) }
    }
}
