import Lockstep
import LockstepLog
import Logging
import Synchronization

/// The rules of a witness. The type does no input or output, so a simulation can run it.
struct WitnessState {
    /// The part that is on disk before any answer that depends on it.
    struct Record: Codable, Sendable, Equatable {
        /// The least number of promotions that a cluster must have had to get a lease.
        var promotions = 0
        /// The attempt that has raised that number.
        var attempt: UInt64?
        var replaced: Set<UInt64> = []
    }

    private(set) var record: Record
    /// The time at which the last lease has certainly ended, for each number of promotions that has had one.
    private var grantEnds: [Int: Int64] = [:]
    /// A former process may have granted a lease just before this one has begun.
    private let formerGrantEnd: Int64

    init(_ record: Record, at time: Int64) {
        self.record = record
        formerGrantEnd = time + Pace.grantTerm
    }

    mutating func answer(_ request: WitnessRequest, at time: Int64) -> WitnessAnswer {
        switch request {
        case .lease(let askedAt, let promotions, let replaced):
            guard promotions >= record.promotions else { return .superseded(least: record.promotions) }
            record.replaced.formUnion(replaced)
            grantEnds[promotions] = time + Pace.grantTerm
            return .grant(askedAt)
        case .revoke(let promotions, let mirror, let attempt, let isTrial):
            guard !record.replaced.contains(mirror) else {
                return .refusal("Another mirror has replaced this one. Promote that mirror.")
            }
            let isRepeat = promotions + 1 == record.promotions && attempt == record.attempt
            let isLatest = promotions >= record.promotions && !grantEnds.keys.contains { $0 > promotions }
            guard isRepeat || isLatest else {
                return .refusal(
                    "Another mirror of this cluster, or a copy of this mirror, was promoted already. Use that cluster.")
            }
            if !isTrial {
                record.promotions = promotions + 1
                record.attempt = attempt
            }
            let end = grantEnds.filter { $0.key <= promotions }.values.reduce(formerGrantEnd, max)
            return .revoked(wait: max(0, end - time))
        }
    }
}

/// A process in a third place that grants a cluster its leases, until the cluster's mirror is promoted. It has none of the cluster's data.
package final class Witness: Sendable {
    private static let ownerName = "(witness)"

    /// The address at which the witness listens.
    package let address: NodeAddress
    /// Only the thread of ``run()`` uses the channels.
    private nonisolated(unsafe) let channels: Channels
    private let store: LogStore
    private let logger: Logger

    /// Locks a directory, which is created if it is missing, and listens.
    package init(in path: String, at address: NodeAddress, _ configuration: ClientConfiguration, logger: Logger)
        async throws
    {
        let empty = Manifest(
            owner: LogOwner(cluster: configuration.cluster, node: Self.ownerName), identity: randomNumber())
        do { store = try LogStore.open(LocalDisk(path), .create(empty)) } catch { throw LockstepError(error) }
        let place = ChannelAddress.ofWitness(at: address)
        channels = try await Channels(
            ChannelCredentials(configuration, betweenHosts: true, logger: logger), at: address, id: place.id,
            onThisHost: false)
        self.address = channels.address?.port ?? address
        self.logger = logger
    }

    deinit { store.close() }

    /// Serves until the task is cancelled, or the disk fails.
    package func run() async throws {
        try await runBlocking(named: "lockstep-fence") { [self] isCancelled in
            var state = WitnessState(try store.manifest.record() ?? WitnessState.Record(), at: now())
            var links: [UInt64: Link<WitnessRequest, WitnessAnswer>] = [:]
            try save(state.record)
            while !isCancelled() {
                for (channel, event) in channels.takeEvents(waitingUntil: now() + Pace.tick) {
                    guard case .message(let piece, _) = event else {
                        links[channel] = nil
                        continue
                    }
                    let link = links[channel] ?? Link(channel, of: channels)
                    let former = state.record
                    links[channel] = link
                    let answers = link.receive(piece).map { state.answer($0, at: now()) }
                    if state.record != former { try save(state.record) }
                    if state.record.promotions > former.promotions {
                        logger.notice("the mirror is promoted, and the former cluster gets no more leases")
                    }
                    if link.hasRoom { link.send(answers) } else { link.close() }
                }
                for link in links.values where link.isSilent { link.close() }
            }
        }
    }

    private func save(_ record: WitnessState.Record) throws {
        let bytes = try WireWriter.bytes(of: record)
        try store.change { $0.mirroring = bytes }
    }
}
