import CLockstep
import Foundation
import Glibc
import LockstepEncoding
import NIOCore
import Synchronization
import Testing

@testable import LockstepFabric
@testable import LockstepNetwork

#if TLS
    import LockstepCertificates
    import NIOSSL

    @testable import Lockstep
#endif

/// The ways in which two nodes may be connected, all of which keep the promise of the fabric.
enum FabricKind: CaseIterable, Sendable {
    case sharedMemory
    /// The least that a remote link does.
    case copied
    case tcp
    #if TLS
        /// TCP with TLS, the default between hosts.
        case tls
    #endif
    /// Two RDMA devices, which are imitated outside the rig.
    case verbs

    /// `LOCKSTEP_TEST_VERBS=1` leaves the others out: in an emulated guest they take minutes, and run outside as well.
    static var allCases: [FabricKind] {
        (getenv("LOCKSTEP_TEST_VERBS") == nil ? [.sharedMemory, .copied] + streams : []) + [.verbs]
    }

    static var streams: [FabricKind] {
        #if TLS
            [.tcp, .tls]
        #else
            [.tcp]
        #endif
    }

    /// True if peers see the values at the time of the push, and no later writes.
    var carriesValues: Bool { self != .sharedMemory }

    /// The memory of each of two nodes, as the other sees it.
    func connect(_ first: SharedMemoryRegion, _ second: SharedMemoryRegion) throws -> [any PeerMemory] {
        switch self {
        case .sharedMemory:
            try [first, second].map { try SharedPeerMemory(descriptor: $0.descriptor, size: regionSize) }
        case .copied:
            try CopiedMemory.pair(first, second)
        case .tcp:
            try TCPMemory.pair(first, second, self)
        #if TLS
            case .tls:
                try TCPMemory.pair(first, second, self)
        #endif
        case .verbs:
            try VerbsHost.pair(first, second)
        }
    }
}

/// A peer's memory, into which the peer's own thread copies the pushed bytes when it flushes.
final class CopiedMemory: RemoteMemory {
    private let memory: RegionCopy
    private let owner: SharedMemoryRegion
    /// The copy in the other direction: the reading node's memory, as this memory's owner sees it.
    private let opposite = Mutex<CopiedMemory?>(nil)
    private let openChannels = Mutex<Set<FabricChannel>>([])

    private init(of owner: SharedMemoryRegion) throws {
        memory = try RegionCopy(size: regionSize)
        self.owner = owner
    }

    static func pair(_ first: SharedMemoryRegion, _ second: SharedMemoryRegion) throws -> [CopiedMemory] {
        let both = try [CopiedMemory(of: first), CopiedMemory(of: second)]
        for (index, memory) in both.enumerated() { memory.opposite.withLock { $0 = both[1 - index] } }
        for (memory, reader) in zip(both, [second, first]) {
            memory.openChannels.withLock { $0 = Set(memory.channels(from: reader)) }
        }
        return both
    }

    var peerRegion: PeerRegion { memory.peerRegion }
    var pollers: Int { owner.pollers }

    func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink {
        Link(own.region, channel, self, opposite.withLock { $0! }, waker: owner.waker(of: channel))
    }

    var isOpen: Bool { openChannels.withLock { !$0.isEmpty } }

    func close() { openChannels.withLock { $0 = [] } }

    private func take(_ words: [(Int, UInt64)], on channel: FabricChannel) {
        openChannels.withLock { channels in
            guard channels.contains(channel) else { return }
            for (offset, word) in words { memory.region.storeReleasing(word, at: offset) }
        }
    }

    private final class Link: RemoteLink {
        private let region: Region
        private let channel: FabricChannel
        private let memory: CopiedMemory
        private let destination: CopiedMemory
        private let waker: FabricWaker
        private var posted: [(Int, UInt64)] = []

        init(
            _ region: Region, _ channel: FabricChannel, _ memory: CopiedMemory, _ destination: CopiedMemory,
            waker: FabricWaker
        ) {
            self.region = region
            self.channel = channel
            self.memory = memory
            self.destination = destination
            self.waker = waker
        }

        func push(_ range: Range<Int>) {
            posted += stride(from: range.lowerBound, to: range.upperBound, by: 8).map { ($0, region.load($0)) }
        }

        func flush(waking isWaking: Bool) {
            destination.take(posted, on: channel)
            posted.removeAll()
            if isWaking { waker.wake() }
        }

        func poll() {}
        func prepareToPark() -> Bool { true }
        func close() { memory.openChannels.withLock { _ = $0.remove(channel) } }
    }
}

extension TCPMemory {
    /// Two nodes on this host, connected through the loopback network.
    fileprivate static func pair(
        _ first: SharedMemoryRegion, _ second: SharedMemoryRegion, _ kind: FabricKind
    ) throws -> [TCPMemory] {
        let caller = try TCPMemory(size: regionSize, isCalled: false, pollers: (second.pollers, first.pollers))
        let called = try TCPMemory(size: regionSize, isCalled: true, pollers: (first.pollers, second.pollers))
        for channel in caller.channels(from: first) {
            let ends = try StreamEnds(kind)
            try called.begin(channel, on: ends.called(), of: second)
            try caller.begin(channel, on: ends.caller(), of: first)
        }
        return [called, caller]
    }
}

/// The two ends of a connection through the loopback network.
struct StreamEnds: Sendable {
    let descriptors: (caller: Descriptor, called: Descriptor)
    #if TLS
        private let sessions: (client: TLSSession, server: TLSSession)?
    #endif

    init(_ kind: FabricKind = .tcp) throws {
        func makeSocket() -> Descriptor { Descriptor(owning: socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)) }
        let listener = makeSocket()
        let caller = makeSocket()
        var address = try SocketAddress(ipAddress: "127.0.0.1", port: 0).withSockAddr { address, _ in address.pointee }
        var size = socklen_t(MemoryLayout<sockaddr>.size)
        try #require(bind(listener.number, &address, size) == 0 && listen(listener.number, 1) == 0)
        try #require(getsockname(listener.number, &address, &size) == 0 && connect(caller.number, &address, size) == 0)
        descriptors = (caller, Descriptor(owning: accept(listener.number, nil, nil)))
        var isOn: Int32 = 1
        for end in [descriptors.caller, descriptors.called] {
            setsockopt(end.number, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
        }
        #if TLS
            sessions = kind == .tls ? try TLSSession.connectedPair(Self.tlsContext.get()) : nil
        #endif
    }

    func caller() -> sending DirectSocket { end(isCaller: true) }

    func called() -> sending DirectSocket { end(isCaller: false) }

    private func end(isCaller: Bool) -> sending DirectSocket {
        let socket = DirectSocket(isCaller ? descriptors.caller : descriptors.called)
        #if TLS
            socket.tls = isCaller ? sessions?.client : sessions?.server
        #endif
        return socket
    }

    #if TLS
        /// That of a node with a certificate of its own.
        static let tlsContext = Result {
            let folder = FileManager.default.temporaryDirectory
                .appendingPathComponent("lockstep-fabric-\(getpid())").path
            defer { try? FileManager.default.removeItem(atPath: folder) }
            let node = NodeIdentity(cluster: "fabric", name: "a")
            let valid = time(nil) - 60..<time(nil) + 86_400
            try CertificateAuthority(of: node.cluster, valid: valid).write(to: folder)
            try CertificateAuthority(in: folder).makeNode(node, in: "\(folder)/a", valid: valid)
            return try TLSCredentials(reading: .init(in: "\(folder)/a"), of: node).context
        }
    #endif
}
