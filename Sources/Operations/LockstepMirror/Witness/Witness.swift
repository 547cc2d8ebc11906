import Lockstep
import LockstepLog
import Logging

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
                for (channel, event) in channels.takeEvents(waitingUntil: now() + Timing.tick) {
                    guard case .message(let piece, _) = event else {
                        links[channel] = nil
                        continue
                    }
                    let link = links[channel] ?? Link(channel, of: channels)
                    links[channel] = link
                    let answers = try answer(link.receive(piece), &state)
                    // A caller that does not read its answers must not fill the memory.
                    if link.hasRoom { link.send(answers) } else { link.close() }
                }
                for link in links.values where link.isSilent { link.close() }
            }
        }
    }

    /// Returns the answers to some requests, once the record on which the answers depend is on disk.
    private func answer(_ requests: [WitnessRequest], _ state: inout WitnessState) throws -> [WitnessAnswer] {
        let former = state.record
        let answers = requests.map { state.answer($0, at: now()) }
        if state.record != former { try save(state.record) }
        if state.record.promotions > former.promotions {
            logger.notice("the mirror is promoted, and the former cluster gets no more leases")
        }
        return answers
    }

    private func save(_ record: WitnessState.Record) throws {
        let bytes = try WireWriter.bytes(of: record)
        try store.change { $0.mirroring = bytes }
    }
}
