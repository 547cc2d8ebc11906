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
    let count = 2000
    let arrivals = Task {
        var times: [ContinuousClock.Instant] = []
        for try await _ in changes.prefix(count) { times.append(.now) }
        return times
    }
    var starts: [ContinuousClock.Instant] = []
    var ends: [ContinuousClock.Instant] = []
    for _ in 0..<count {
        try await Task.sleep(for: .milliseconds(1))
        starts.append(.now)
        try await update()
        ends.append(.now)
    }
    func median(_ times: [ContinuousClock.Instant]) -> Int {
        Int(zip(times, starts).map { $0 - $1 }.sorted()[count / 2] / .microseconds(1))
    }
    return "\(median(try await arrivals.value)) µs (the caller: \(median(ends)) µs)"
}
