import Lockstep
import Synchronization

/// The large results that a worker keeps until the dispatcher releases them.
final class Shelf: Sendable {
    /// Each buffer takes a descriptor. Further results pass through the dispatcher.
    private static let buffersMax = 256

    private let state = Mutex<(buffers: [UInt64: SharedBuffer], last: UInt64)>(([:], 0))

    /// Returns the buffer's number; nil if the shelf is full.
    func add(_ buffer: SharedBuffer) -> UInt64? {
        state.withLock { state in
            guard state.buffers.count < Self.buffersMax else { return nil }
            state.last += 1
            state.buffers[state.last] = buffer
            return state.last
        }
    }

    subscript(number: UInt64) -> Value { state.withLock { $0.buffers[number] }.map(Value.buffer) ?? .lost }

    func remove(_ numbers: [UInt64]) { state.withLock { for number in numbers { $0.buffers[number] = nil } } }

    func removeAll() { state.withLock { $0.buffers = [:] } }
}

/// The port at which other workers fetch the values of a ``Shelf``, so that these values do not pass through the dispatcher.
final class Depot: Sendable {
    private let shelf: Shelf
    private let address: ChannelAddress?
    private let thread: LinkThread

    init(_ shelf: Shelf, _ credentials: ChannelCredentials, at port: NodeAddress, onThisHost: Bool) async throws {
        nonisolated(unsafe) let links = Links(try await Channels(credentials, at: port, onThisHost: onThisHost))
        self.shelf = shelf
        address = links.channels.address
        thread = try LinkThread("lockstep-depot", waking: links.channels.wake) {
            for case (let peer, .packet(let packet)) in links.takeEvents(waitingUntil: nil) {
                if case .fetch(let numbers) = packet.message {
                    links.send(Packet(.results, numbers.map { shelf[$0] }), to: peer)
                }
            }
        }
    }

    /// Returns a reference in place of a buffer.
    func keep(_ value: Value) -> Value {
        guard case .buffer(let buffer) = value, let address, let number = shelf.add(buffer) else { return value }
        return .kept(KeptValue(depot: address, number: number, count: buffer.count))
    }
}

/// Fetches the inputs of a batch from the depots of other workers.
final class Fetcher: Sendable {
    /// `@unchecked Sendable`: only the mutex reaches the links.
    private struct State: @unchecked Sendable {
        var links: Links?
        var peers: [ChannelAddress: Peer] = [:]
        /// The depots that were silent lately. Waiting for them again would stall every batch.
        var silent: [ChannelAddress: Int64] = [:]
    }

    private static let shunNanoseconds: Int64 = 10_000_000_000

    private let credentials: ChannelCredentials
    private let state = Mutex(State())

    init(_ credentials: ChannelCredentials) { self.credentials = credentials }

    /// Replaces each kept value by its buffer. A value stays as it is if its depot is gone or silent.
    func resolve(_ values: [Value]) -> [Value] {
        var wanted: [ChannelAddress: [(place: Int, number: UInt64)]] = [:]
        for case (let place, .kept(let kept)) in values.enumerated() {
            wanted[kept.depot, default: []].append((place, kept.number))
        }
        guard !wanted.isEmpty else { return values }
        return state.withLock { state in
            // The worker reports a value that it has not fetched as lost, and the request begins again.
            guard let links = state.links ?? (try? Links(Channels(credentials))) else { return values }
            state.silent = state.silent.filter { $0.value > now() - Self.shunNanoseconds }
            state.links = links
            var values = values
            var awaited = [Peer: ChannelAddress]()
            func ask(_ peer: Peer) {
                if let numbers = awaited[peer].flatMap({ wanted[$0] })?.map(\.number) {
                    links.send(Packet(.fetch(numbers)), to: peer)
                }
            }
            for depot in wanted.keys where state.silent[depot] == nil {
                let known = state.peers[depot]
                guard let peer = known ?? links.open(to: depot) else { continue }
                state.peers[depot] = peer
                awaited[peer] = depot
                links.resetSilence(of: peer)
                if known != nil { ask(peer) }
            }
            var tick = now() + Pace.tickNanoseconds
            while !awaited.isEmpty {
                for (peer, event) in links.takeEvents(waitingUntil: tick) {
                    switch event {
                    case .opened: ask(peer)
                    case .closed:
                        state.peers = state.peers.filter { $0.value != peer }
                        awaited[peer] = nil
                    case .packet(let packet):
                        let entries = awaited.removeValue(forKey: peer).flatMap { wanted[$0] } ?? []
                        for (entry, value) in zip(entries, packet.values) { values[entry.place] = value }
                    }
                }
                guard now() >= tick else { continue }
                tick = now() + Pace.tickNanoseconds
                for peer in links.tick(
                    silentTicksMax: { awaited[$0] == nil ? .max : Pace.silentTicksMax }, pings: { _ in false })
                {
                    if let depot = awaited[peer] { state.silent[depot] = now() }
                }
            }
            return values
        }
    }
}
