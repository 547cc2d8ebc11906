/// The bounds on everything that a peer can send or hold.
package enum ControlLimit {
    /// The version of the messages and of the memory that members share. Any change to either raises it: names of cases
    /// and fields are part of a message.
    package static let wireVersion: UInt16 = 39
    /// The largest payload of a mesh message.
    package static let payloadBytesMax = 65_536
    package static let messageBytesMax = payloadBytesMax + 256
    package static let nameBytesMax = 128
    package static let sentenceBytesMax = 8192
    /// The largest description of RDMA queue pairs.
    package static let offerBytesMax = 1024
    package static let membersMax = 64
    package static let connectionsMax = 256
    package static let silenceNanoseconds: Int64 = 5_000_000_000
    /// The most bytes that may wait for a peer that does not read.
    package static let waitingBytesMax = 4 << 20
    /// The bytes of received messages that may wait for the thread that polls. Above it, reading from TCP pauses.
    package static let unreadBytesMax = 1 << 20
    /// The pause between two attempts to reach a peer.
    package static let retryNanoseconds: Int64 = 3_000_000
    /// The pause between two checks of an RDMA probe.
    package static let probeNanoseconds: Int64 = 200_000
    package static let retryNanosecondsMax: Int64 = 50_000_000
}
