import Glibc
import Logging

/// The credentials with which a member or a client opens ``Channels``.
@_documentation(visibility: internal)
public struct ChannelCredentials: Sendable {
    package let identity: NodeIdentity
    package let key: SecretKey
    /// Nil if the process cannot trust other hosts.
    package let caller: StreamCaller?
    package let logger: Logger

    package init(identity: NodeIdentity, key: SecretKey, caller: StreamCaller?, logger: Logger) {
        self.identity = identity
        self.key = key
        self.caller = caller
        self.logger = logger
    }
}

/// Direct connections between processes of a cluster, for data that needs no order. Both ends prove the cluster's key, and connections
/// between hosts have the cluster's TLS. One thread at a time may use the object, and only ``wake`` may be used beside it.
@_documentation(visibility: internal)
public final class Channels: SocketLoop {
    /// Something that has happened on one channel.
    public enum Event {
        /// A channel that this process has opened is ready for messages. A listener learns of a channel by its first message.
        case opened
        case message([UInt8], Descriptor?)
        /// The channel has ended. The text is the problem, if there is one that a user must fix.
        case closed(String?)
    }

    @Wire
    package enum Message: Codable, Sendable {
        case handshake(HandshakeMessage)
        case reject(RejectCode, sentence: String)
        case data([UInt8])
    }

    package final class Link: SocketLink {
        package let connection: Connection<Message>
        var rejection: String?
        /// The socket for plain messages; nil on another host, and until a peer that has proved the key has sent a message.
        fileprivate var plainSocket: LocalSocket?

        init(_ socket: any ControlSocket, _ handshake: Handshake) { connection = Connection(socket, handshake) }

        package var expiry: Int64 {
            connection.handshake.isProven ? .max : connection.openedAt + ControlLimit.silenceNanoseconds
        }
    }

    /// The size of the largest message.
    public static let messageBytesMax = 64 << 20
    /// The first byte of a plain message. On one host, a short plain message passes to the socket and back as it is. That matters to
    /// a process that wakes for each message: with cold caches, the layers of other messages take longer than the system calls.
    public static let plainMark: UInt8 = 0xff
    package static let messagesPerTurn = 64
    private static let linksMax = 8192

    package let sockets: SocketSet<Message, Link, Never>
    package private(set) var deadline: Int64?
    /// The place at which other processes reach this object; nil unless it listens.
    public let address: ChannelAddress?
    private let credentials: ChannelCredentials
    /// Keeps the port of a client open.
    private var endpoint: StreamEndpoint?
    private var events: [(channel: UInt64, event: Event)] = []

    /// Creates channels that only call.
    public convenience init(_ credentials: ChannelCredentials) throws {
        try self.init(credentials, at: nil, onThisHost: false, comingIn: nil)
    }

    /// Creates channels that listen at a port of their own, and on this host too if `onThisHost` is true.
    ///
    /// - Throws: `invalidConfiguration` for the credentials of a client without seeds, or if the port cannot be opened.
    public convenience init(_ credentials: ChannelCredentials, at port: NodeAddress, onThisHost: Bool) async throws {
        try await self.init(credentials, at: port, id: randomNumber(), onThisHost: onThisHost)
    }

    /// Creates channels that listen at a port of their own, with a known ``ChannelAddress/id``.
    package convenience init(
        _ credentials: ChannelCredentials, at port: NodeAddress, id: UInt64, onThisHost: Bool
    ) async throws {
        guard let caller = credentials.caller else {
            throw LockstepError(
                .invalidConfiguration, "A client without `seeds` cannot listen at \(port). Name a seed.")
        }
        let endpoint = try await StreamEndpoint(at: port, caller, logger: credentials.logger)
        try self.init(
            credentials, at: ChannelAddress(id: id, port: endpoint.address), onThisHost: onThisHost,
            comingIn: endpoint.channels)
        self.endpoint = endpoint
    }

    package init(
        _ credentials: ChannelCredentials, at address: ChannelAddress?, onThisHost: Bool, comingIn: StreamQueue?
    )
        throws
    {
        var listeners: [any ControlListener] = comingIn.map { [$0] } ?? []
        if let address, onThisHost { listeners.append(try LocalListener(atFree: address.text)) }
        sockets = try SocketSet(
            of: credentials.identity.name, in: credentials.identity.cluster, listeners: listeners,
            logger: credentials.logger)
        self.credentials = credentials
        self.address = address
        comingIn?.setOpen(true)
    }

    /// A descriptor that is readable when ``takeEvents(waitingUntil:)`` has work, or after a wake.
    public var descriptor: Int32 { sockets.descriptor }

    /// The means by which another thread ends the wait of ``takeEvents(waitingUntil:)``.
    public var wake: PollWake { sockets.orders.wake }

    /// Begins to connect, on this host if the listener is there. Returns the number of the channel; nil if it cannot be reached.
    public func open(to address: ChannelAddress) -> UInt64? {
        // A local socket whose owner is unknown is not used. The result reports a failure to connect.
        let socket: (any ControlSocket)? =
            if case .success(let socket) = LocalSocket.connect(to: address.text), (try? socket.peer().user) == getuid()
            {
                socket
            } else {
                address.port.flatMap {
                    try? credentials.caller?.connect(to: $0, for: address.isForMirror ? .mirror : .channels)
                }
            }
        guard let socket else { return nil }
        let link = Link(socket, Handshake(as: .caller, at: address.signedText, key: credentials.key))
        add(link)
        return link.connection.number
    }

    /// Returns true if a channel can carry descriptors.
    public func isOnThisHost(_ channel: UInt64) -> Bool { sockets[channel]?.connection.socket?.isOnOneHost == true }

    /// Returns true if a channel is open, and has passed all earlier messages to the kernel.
    public func hasRoom(_ channel: UInt64) -> Bool { sockets[channel]?.connection.waitingBytes == 0 }

    /// Sends a message on a channel that has room. A message with a descriptor must not be longer than 64 KiB.
    public func send(_ bytes: [UInt8], with descriptor: Descriptor? = nil, on channel: UInt64) {
        guard let link = sockets[channel] else { return }
        let isPlain = bytes.first == Self.plainMark && bytes.count <= ControlLimit.messageBytesMax && descriptor == nil
        if isPlain, link.connection.waitingBytes == 0, link.plainSocket?.send(bytes) == 0 { return }
        send(.data(bytes), with: descriptor, on: link)
    }

    /// Closes a channel. Its last event is ``Event/closed(_:)``.
    public func close(_ channel: UInt64) { sockets[channel].map(close) }

    /// Serves the connections, and returns their events.
    ///
    /// The call blocks until there is an event, a channel gets room, another thread uses ``wake``, or `LocalClock` reaches the deadline.
    public func takeEvents(waitingUntil deadline: Int64?) -> [(channel: UInt64, event: Event)] {
        self.deadline = events.isEmpty ? deadline : 0
        let unserved = sockets.wait(until: nextDeadline).filter { !receivePlain(on: $0) }
        if !unserved.isEmpty || sockets.nextCheck <= now() { _ = turn(serving: unserved[...]) }
        return exchange(&events, with: [])
    }

    /// Receives the plain messages that come next on a channel. Returns false if the channel has other work.
    private func receivePlain(on channel: UInt64) -> Bool {
        guard let link = sockets[channel], link.connection.waitingBytes == 0, let socket = link.plainSocket else {
            return false
        }
        for _ in 0..<Self.messagesPerTurn {
            guard let arrival = socket.receive(beginningWith: Self.plainMark) else { return false }
            guard case .message(let bytes, _) = arrival else { break }
            events.append((channel, .message(bytes, nil)))
        }
        return true
    }

    // MARK: - The loop

    package func accept(_ incoming: IncomingSocket) {
        let handshake = Handshake(as: .called, at: address?.signedText ?? "", key: credentials.key)
        admit(Link(incoming.socket, handshake), limit: Self.linksMax)
    }

    package func introduce(on link: Link) { events.append((link.connection.number, .opened)) }

    package func receive(_ message: Message, _ descriptor: Descriptor?, from link: Link) throws(ControlError) {
        switch message {
        case .data(let bytes):
            link.plainSocket = link.plainSocket ?? link.connection.socket as? LocalSocket
            events.append((link.connection.number, .message(bytes, descriptor)))
        case .reject(_, let sentence): link.rejection = sentence
        case .handshake: throw .outOfTurn
        }
    }

    package func close(_ link: Link) {
        guard sockets.remove(link) else { return }
        events.append((link.connection.number, .closed(link.rejection ?? link.connection.socket?.problem)))
        link.plainSocket = nil
        link.connection.close()
    }

    package func follow(_ order: Never) {}

    package func finishTurn() {}
}

extension Channels.Message: ControlMessage {
    package static let bytesMax = Channels.messageBytesMax + ControlLimit.messageBytesMax
    package static let waitingBytesMax = bytesMax

    package init(decoding bytes: [UInt8]) throws(ControlError) {
        if bytes.first == Channels.plainMark {
            self = .data(bytes)
        } else {
            try ControlHeader.check(bytes)
            self = try Self(checking: bytes, headerSize: ControlHeader.size)
        }
    }

    package var handshakeStep: HandshakeMessage? { if case .handshake(let step) = self { step } else { nil } }
    package var isRejection: Bool { if case .reject = self { true } else { false } }

    package var isValid: Bool {
        switch self {
        case .handshake(let step): step.isValid
        case .reject(_, let sentence): sentence.fitsSentence
        case .data: true
        }
    }
}
