import Glibc
import LockstepFabric

/// One end of a connection on which two processes send each other whole messages; it never blocks.
package protocol ControlSocket {
    /// Sends a message, with descriptors if both ends are on one host. Returns 0, or a negated errno: `EAGAIN` if the
    /// other side does not read.
    func send(_ bytes: [UInt8], numbers: [Int32]) -> Int32

    func receive() -> ControlArrival

    /// Does the same as ``receive()``, but may put the message into the memory of `buffer`.
    func receive(reusing buffer: inout [UInt8]) -> ControlArrival

    /// Returns the entry to poll. With `wantsRoom`, some sockets also poll for room to send; others become readable
    /// when there is room.
    func polled(forRoom wantsRoom: Bool) -> pollfd

    /// Returns the user and the process at the other end. A peer that this host's kernel cannot see is process 0 and
    /// counts as this user's: it has to prove that it knows the cluster's key.
    func peer() throws(RendezvousError) -> (user: UInt32, process: Int32)

    /// True if both ends are on one host, so that nodes hand over their memory.
    var isOnOneHost: Bool { get }

    /// False if the other end has shown that it is a node of another name. Not every connection can tell.
    func mayBe(_ node: String) -> Bool

    /// Notes that the caller has proved its key. Returns false if this process has no room to keep the connection.
    func recognize() -> Bool
    /// The reason why the connection has ended, if it is a problem that must be fixed.
    var problem: String? { get }
}

extension ControlSocket {
    package func receive(reusing buffer: inout [UInt8]) -> ControlArrival { receive() }

    package func mayBe(_ node: String) -> Bool { true }

    package func recognize() -> Bool { true }
    package var problem: String? { nil }
}

/// The result of an attempt to receive.
package enum ControlArrival {
    case message([UInt8], [Descriptor])
    case nothing
    case tooLong
    case closed
}

/// A socket that a listener has accepted.
package struct IncomingSocket {
    package let socket: any ControlSocket
    /// The channel of the fabric that the caller wants the socket for, if any.
    var channel: FabricChannel?

    package init(socket: any ControlSocket, channel: FabricChannel? = nil) {
        self.socket = socket
        self.channel = channel
    }
}

/// A source of incoming connections.
package protocol ControlListener: Sendable {
    /// The entry to poll for incoming connections.
    var polled: pollfd { get }

    /// Accepts a bounded number of connections, so that a flood of connections cannot keep others waiting.
    mutating func acceptAll() -> [IncomingSocket]

    /// The end of a pause in accepting, set while this process has no room for waiting connections.
    var restsUntil: Int64? { get }

    mutating func endRestIfDue()
}

extension ControlListener {
    package var restsUntil: Int64? { nil }

    package func endRestIfDue() {}
}
