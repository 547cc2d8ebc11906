import Lockstep
import Synchronization

/// Fetches the inputs of a batch from the result servers of other workers.
final class ResultFetcher: Sendable {
    /// `@unchecked Sendable`: only the mutex reaches the links.
    private struct State: @unchecked Sendable {
        /// Nil until the first fetch, because most workers never fetch a value.
        var links: Links?
        /// The open connection to each result server.
        var peers: [ChannelAddress: Peer] = [:]
        /// The time at which each result server last failed to answer.
        var timedOutAt: [ChannelAddress: Int64] = [:]
    }

    /// A kept value that a batch needs.
    private struct WantedValue {
        /// The index of the value among the inputs of the batch.
        let index: Int
        /// The number that the result server has given to the value.
        let number: UInt64
    }

    /// The time for which a result server is not asked after a timeout. Waiting for that server again would stall every batch.
    private static let backoffNanoseconds: Int64 = 10_000_000_000

    private let credentials: ChannelCredentials
    private let state = Mutex(State())

    init(_ credentials: ChannelCredentials) { self.credentials = credentials }

    /// Replaces each kept value by its buffer. A value stays unchanged if its result server is gone or silent.
    func resolve(_ values: [Value]) -> [Value] {
        var wanted: [ChannelAddress: [WantedValue]] = [:]
        for case (let index, .kept(let kept)) in values.enumerated() {
            wanted[kept.server, default: []].append(WantedValue(index: index, number: kept.number))
        }
        guard !wanted.isEmpty else { return values }
        return state.withLock { state in
            // The error does not matter: the worker reports a value that it has not fetched as lost, and the request begins again.
            if state.links == nil { state.links = try? Links(Channels(credentials)) }
            guard let links = state.links else { return values }
            state.timedOutAt = state.timedOutAt.filter { $0.value > LocalClock.now - Self.backoffNanoseconds }
            var values = values
            Self.fetch(wanted, into: &values, over: links, &state)
            return values
        }
    }

    /// Asks all result servers at once, and returns when each has answered, has closed its connection, or has timed out.
    private static func fetch(
        _ wanted: [ChannelAddress: [WantedValue]], into values: inout [Value], over links: Links, _ state: inout State
    ) {
        var awaited: [Peer: ChannelAddress] = [:]
        func sendRequest(to peer: Peer) {
            guard let server = awaited[peer], let entries = wanted[server] else { return }
            links.send(Packet(.fetch(entries.map(\.number))), to: peer)
        }

        for server in wanted.keys where state.timedOutAt[server] == nil {
            let connected = state.peers[server]
            guard let peer = connected ?? links.open(to: server) else { continue }
            state.peers[server] = peer
            awaited[peer] = server
            links.resetSilence(of: peer)
            // A new connection gets its request when it has opened.
            if connected != nil { sendRequest(to: peer) }
        }

        var nextTick = LocalClock.now + Pace.tickNanoseconds
        while !awaited.isEmpty {
            for (peer, event) in links.takeEvents(waitingUntil: nextTick) {
                switch event {
                case .opened:
                    sendRequest(to: peer)
                case .closed:
                    state.peers = state.peers.filter { $0.value != peer }
                    awaited[peer] = nil
                case .packet(let packet):
                    guard let server = awaited.removeValue(forKey: peer), let entries = wanted[server] else { break }
                    for (entry, value) in zip(entries, packet.values) { values[entry.index] = value }
                }
            }
            guard LocalClock.now >= nextTick else { continue }
            nextTick = LocalClock.now + Pace.tickNanoseconds
            let silentPeers = links.tick(
                silentTicksMax: { awaited[$0] == nil ? .max : Pace.silentTicksMax }, pings: { _ in false })
            for peer in silentPeers {
                if let server = awaited[peer] { state.timedOutAt[server] = LocalClock.now }
            }
        }
    }
}
