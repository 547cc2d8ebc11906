import Lockstep

@testable import LockstepMirror

/// The simulated network between the nodes, the mirror and the witness. A stalled path keeps its messages in order, as TCP does.
final class RegionNetwork {
    struct Path: Hashable {
        let from: String
        let to: String
    }

    /// The channels of one loop. If the endpoint is released, its peers hear nothing more, as after a loss of power.
    final class Endpoint: Transport {
        private struct Remote { weak var endpoint: Endpoint? }

        /// Runs the other processes while this loop waits for events.
        var wait: () -> Void = {}
        private let host: String
        private let network: RegionNetwork
        private var remotes: [UInt64: Remote] = [:]
        private var inbox: [(from: String, channel: UInt64, event: Channels.Event)] = []

        var wake: PollWake { network.wake }

        init(on host: String, of network: RegionNetwork, listeningAt id: UInt64? = nil) {
            self.host = host
            self.network = network
            if let id { network.listeners[id] = { [weak self] in self } }
        }

        func open(to address: ChannelAddress) -> UInt64? {
            guard let listener = network.listeners[address.id]?() else { return nil }
            network.lastChannel += 1
            let channel = network.lastChannel
            remotes[channel] = Remote(endpoint: listener)
            listener.remotes[channel] = Remote(endpoint: self)
            inbox.append((listener.host, channel, .opened))
            return channel
        }

        func hasRoom(_ channel: UInt64) -> Bool { remotes[channel] != nil }

        func send(_ bytes: [UInt8], with descriptor: Descriptor?, on channel: UInt64) {
            send(.message(bytes, descriptor), on: channel)
        }

        func close(_ channel: UInt64) {
            guard remotes[channel] != nil else { return }
            send(.closed(nil), on: channel)
            remotes[channel] = nil
            inbox.removeAll { $0.channel == channel }
            inbox.append((host, channel, .closed(nil)))
        }

        func takeEvents(waitingUntil deadline: Int64?) -> [(channel: UInt64, event: Channels.Event)] {
            wait()
            let arrived = inbox.filter { !network.isStalled(Path(from: $0.from, to: host)) }
            inbox.removeAll { !network.isStalled(Path(from: $0.from, to: host)) }
            for case (_, let channel, .closed) in arrived { remotes[channel] = nil }
            return arrived.map { ($0.channel, $0.event) }
        }

        private func send(_ event: Channels.Event, on channel: UInt64) {
            guard let remote = remotes[channel]?.endpoint, remote.remotes[channel] != nil else { return }
            remote.inbox.append((host, channel, event))
        }
    }

    /// The true time, in nanoseconds.
    var time: Int64 = 1_000_000_000_000
    var stalledUntil: [Path: Int64] = [:]
    private let wake: PollWake
    private var listeners: [UInt64: () -> Endpoint?] = [:]
    private var lastChannel: UInt64 = 0

    init() throws { wake = try PollWake() }

    private func isStalled(_ path: Path) -> Bool { time < stalledUntil[path, default: 0] }
}
