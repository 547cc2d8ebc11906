import Lockstep

/// Reads a stream for an actor, and hands the records to the coordinator's outbox. The actor's stamp lets each record in once.
struct ActorFeeder {
    /// The time after which a feeder without records looks whether its actor was removed and added again.
    private static let checkPause = Duration.seconds(1)

    let key: ActorConsumer.Key
    let streams: Streams

    /// Returns when the actor is gone, or another feeder has served it.
    func run() async throws {
        let coordinator = streams.coordinator
        guard let consumer = try await coordinator.actor(key) else { return }
        let callsMax = min(
            LogLimits.callsPerActorMax, LogLimits.actorCallsMax / max(1, try await coordinator.actorKeys().count))
        var reader = StreamReader(
            of: try await streams.topic(consumer.topic), in: streams, from: consumer.offsets, takesNewPartitions: true,
            reporting: consumer.givenOffsets.map(MissedTombstones.init(resumingAt:)))
        var stamp = consumer.stamp
        var delivered = consumer.offsets
        while true {
            try await reader.advance(waitingAtMost: Self.checkPause)
            var backoff = streams.router.backoff
            while true {
                guard let present = try await coordinator.actor(key), present.stamp == stamp else { return }
                if present.inFlight == 0 { break }
                try await backoff.wait(for: "an actor")
            }
            let deliveries = reader.take(count: callsMax, bytes: LogLimits.bytesPerActorMax)
            guard !deliveries.isEmpty || reader.offsets != delivered else { continue }
            delivered = reader.offsets
            stamp = try await coordinator.deliver(deliveries, to: key, after: stamp, upTo: delivered)
        }
    }
}
