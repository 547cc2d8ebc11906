import Lockstep
import NIOCore
import NIOPosix

/// A connection with any node of one party, which is opened again when it has ended. It belongs to its event loop.
final class Dialer {
    /// The silence after which a connection is given up. A node that can serve repeats its challenge ten times a second.
    private static let silenceMax: Int64 = 5_000_000_000

    /// Runs whenever a connection has opened.
    var onOpen: (Dialer) -> Void = { _ in }
    private let index: Int
    private let addresses: [NodeAddress]
    private let parameters: CommitteeParameters
    private let loop: any EventLoop
    private let receive: (Message) -> Void
    private var link: (connection: Connection, challenge: [UInt8]?, provenKeys: Set<PublicKey>)?
    private var attempts = 0
    private var isDialing = false
    private var isClosed = false

    init(
        to index: Int, of committee: Committee, _ parameters: CommitteeParameters, on loop: any EventLoop,
        receive: @escaping (Message) -> Void
    ) {
        addresses = committee.parties[index].addresses
        self.index = index
        self.parameters = parameters
        self.loop = loop
        self.receive = receive
    }

    /// The connection, once the party has sent its challenge.
    var connection: Connection? { link?.challenge == nil ? nil : link?.connection }

    /// Proves a key to the party, unless that has been done on the present connection.
    func prove(_ key: PrivateKey) {
        guard let challenge = link?.challenge, link?.provenKeys.contains(key.publicKey) == false else { return }
        let signature = Cryptography.signing(with: key)(parameters.hello(to: index, answering: challenge))
        if connection?.send([Frame.hello(key: key.publicKey.bytes, signature: signature).bytes]) == true {
            link?.provenKeys.insert(key.publicKey)
        }
    }

    /// Tries the party's next address, unless there is a connection that works.
    func tend() {
        if let connection = link?.connection, LocalClock.now - connection.heardAt > Self.silenceMax {
            connection.close()
        }
        guard link == nil, !isClosed, !exchange(&isDialing, with: true) else { return }
        let address = addresses[attempts % addresses.count]
        attempts += 1
        ClientBootstrap(group: loop).connectTimeout(.seconds(3))
            .channelInitializer { channel in channel.eventLoop.makeCompletedFuture { try Connection.prepare(channel) } }
            .connect(host: address.host, port: address.port).assumeIsolated().whenComplete { [self] result in
                isDialing = false
                // A party may be down. After either failure below, the next attempt takes the next address.
                guard let channel = try? result.get() else { return }
                guard !isClosed, channel.isActive,
                    let opened = try? Connection(
                        channel, bytesMax: Frame.clientBytesMax, receive: { frame, _ in self.take(frame) })
                else { return channel.close(promise: nil) }
                opened.onClose = { self.link = nil }
                link = (opened, nil, [])
            }
    }

    private func take(_ frame: Frame) {
        switch frame {
        case .challenge(let challenge) where link?.challenge == nil:
            link?.challenge = challenge
            onOpen(self)
        case .message(let message): receive(message)
        default: break
        }
    }

    func close() {
        isClosed = true
        link?.connection.close()
    }
}
