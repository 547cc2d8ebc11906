import LockstepShards

@Replicated(key: Int.self)
private distributed actor Bell {
    typealias Change = Int

    distributed func ring() { publish(1) }

    @Query distributed func name() -> String { "" }
}

@Replicated
private distributed actor Gong {
    typealias Change = Int

    distributed func ring() { publish(1) }

    @Query distributed func name() -> String { "" }
}

/// Prints the time from an update to its watcher, for a key and for a group, and the cost of idle watchers.
func measureWatches(on nodes: [Node]) async throws {
    let bells = try await nodes.host { try await $0.host("bells") { Bell(actorSystem: $0) } }
    let gong = try await nodes.host { try await $0.host("gong") { Gong(actorSystem: $0) } }
    var configuration = ClientConfiguration(cluster: nodes[0].configuration.cluster)
    configuration.key = nodes[0].configuration.key
    let client = try await Client.connect(configuration)
    let places = [
        ("a member", bells, gong),
        ("a client", try await client.shards(Bell.self, "bells"), try await client.group(Gong.self, "gong")),
    ]
    // The pollers rest only some seconds after the start.
    try await Task.sleep(for: .seconds(10))
    // No watcher can have a change much earlier than the caller of an update without watchers has its result.
    let ofLoneKey = try await timeUpdates { try await bells[-1].ring() }
    let ofLoneGroup = try await timeUpdates { try await gong.ring() }
    print(
        "an update without a watcher: \(median(from: ofLoneKey.starts, to: ofLoneKey.ends)) µs for a key, \(median(from: ofLoneGroup.starts, to: ofLoneGroup.ends)) µs for a group"
    )
    for (place, watchedBells, watchedGong) in places {
        let ofKey = try await medianDelay(of: watchedBells[-1].watch { try await $0.name() }.changes) {
            try await bells[-1].ring()
        }
        let ofGroup = try await medianDelay(of: watchedGong.watch { try await $0.name() }.changes) {
            try await gong.ring()
        }
        print("from an update to \(place): \(ofKey) for a key, \(ofGroup) for a group")
    }
    // This comes last, because the queries of cancelled watchers end only in the following seconds.
    for count in [0, 64, 10_000] {
        let watchers = (0..<count).map { key in Task { for try await _ in try await places[1].1[key].changes {} } }
        try await Task.sleep(for: .seconds(5))
        // A watcher renews its wait every 10 seconds.
        let timing = try await Timing(of: 1) { _ in try await Task.sleep(for: .seconds(10)) }
        print(
            "an idle cluster and a client with \(count) watchers: \(Double(10_000 * timing.processor / timing.elapsed) / 100) % of a core"
        )
        for watcher in watchers { watcher.cancel() }
    }
    await client.close()
}

/// Describes the median times from the beginning of an update until a waiting watcher has its change, and until its caller has its result.
private func medianDelay(of changes: some AsyncSequence & Sendable, after update: () async throws -> Void) async throws
    -> String
{
    let arrivals = Task {
        var times: [ContinuousClock.Instant] = []
        for try await _ in changes.prefix(updateCount) { times.append(.now) }
        return times
    }
    let (starts, ends) = try await timeUpdates(update)
    return "\(median(from: starts, to: try await arrivals.value)) µs (the caller: \(median(from: starts, to: ends)) µs)"
}

private let updateCount = 2000

/// Returns the times at which some updates have begun and ended, each after a millisecond of rest.
private func timeUpdates(_ update: () async throws -> Void) async throws
    -> (starts: [ContinuousClock.Instant], ends: [ContinuousClock.Instant])
{
    var starts: [ContinuousClock.Instant] = []
    var ends: [ContinuousClock.Instant] = []
    for _ in 0..<updateCount {
        try await Task.sleep(for: .milliseconds(1))
        starts.append(.now)
        try await update()
        ends.append(.now)
    }
    return (starts, ends)
}

/// Returns the median of the microseconds between the starts and the ends.
private func median(from starts: [ContinuousClock.Instant], to ends: [ContinuousClock.Instant]) -> Int {
    Int(zip(ends, starts).map { $0 - $1 }.sorted()[starts.count / 2] / .microseconds(1))
}
