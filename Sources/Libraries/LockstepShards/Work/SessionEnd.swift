/// The argument of ``ShardMethod/endSession``: the end of a client, on its way to an actor that the client has updated.
///
/// The update leaves a timer that waits for the client instead of a time. So the news follows the key through moves and loans as any timer does.
@Wire
struct SessionEnd: Codable, Sendable {
    /// The encoded key of the actor.
    let actorKey: [UInt8]
    let client: SessionKey
}

extension Shard {
    /// True if the shard hears of the ends of clients. This is replicated state, because not every release of the actor may be `ClientAware`.
    @usableFromInline var listsClients: Bool { state.endedClients != nil }

    /// Returns the timer that waits for the end of a client; nil if the actor at a position has that timer already.
    func newTimer(for end: SessionEnd, of owner: UInt64, in system: LockstepSystem) throws -> (
        item: KeyItem, timer: KeyTimer
    )? {
        let item = WorkOwners(keys: [owner], actorKey: end.actorKey).item(
            ofTimer: "lockstep.client \(end.client)", of: owner)
        guard (staged.timers[item] ?? work.timers.table[item]) == nil else { return nil }
        let timer = KeyTimer(
            due: .max, order: end.client.opened, serial: system.reserveEffectID().serial,
            call: try ShardMethod.endSession.call(end), otherKeys: [], waitsForClient: true)
        return (item, timer)
    }
}

extension ShardUpdate {
    /// Lets the timers that wait for ended clients begin to fire, up to a limit.
    func fireTimersOfEndedClients(atMost limit: Int) throws {
        for _ in 0..<limit {
            guard let client = shard.work.timers.clientsToCheck.first?.key else { return }
            let hasEnded = shard.state.endedClients?.contains(client) == true
            guard let (alarm, serial) = shard.work.timers.takeAlarm(ofClient: client, hasEnded: hasEnded) else {
                continue
            }
            try fire(alarm, serial: serial)
        }
    }

    /// Runs the actor's `sessionEnded`, in the transaction of a timer.
    func commit(_ end: SessionEnd) throws {
        if let error = system.skipError { throw error }
        try shard.actors?.runHandler(for: end, on: instance)
    }
}
