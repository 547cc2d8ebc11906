import Lockstep

/// The port at which other workers fetch a worker's ``KeptResults``, so that these results do not pass through the dispatcher.
final class ResultServer: Sendable {
    private let results: KeptResults
    private let address: ChannelAddress?
    private let thread: LinkThread

    init(_ results: KeptResults, _ credentials: ChannelCredentials, at port: NodeAddress, onThisHost: Bool) async throws
    {
        nonisolated(unsafe) let links = Links(try await Channels(credentials, at: port, onThisHost: onThisHost))
        self.results = results
        address = links.channels.address
        thread = try LinkThread("lockstep-result", waking: links.channels.wake) {
            for case (let peer, .packet(let packet)) in links.takeEvents(waitingUntil: nil) {
                if case .fetch(let numbers) = packet.message {
                    links.send(Packet(.results(0), numbers.map { results[$0] }), to: peer)
                }
            }
        }
    }

    /// Keeps a buffer, and returns a reference to it. Returns any other value unchanged, and also a buffer for which there is no room.
    func keep(_ value: Value) -> Value {
        guard case .buffer(let buffer) = value, let address, let number = results.add(buffer) else { return value }
        return .kept(KeptValue(server: address, number: number, count: buffer.count))
    }
}
