import CLockstep
import Glibc

/// The format in which the status of a node travels: encoded, in as many messages as it takes, and then the end of the
/// connection.
package enum StatusMessage {
    private static let partSize = 1 << 14
    /// The maximum size of a status, in bytes.
    private static let sizeMax = 1 << 26
    private static let timeout = Duration.seconds(5)

    /// Sends the bytes, waiting a limited time for a slow reader.
    package static func send(_ bytes: [UInt8], to socket: LocalSocket) async {
        let deadline = timeout.deadline
        var rest = bytes[...]
        while !rest.isEmpty {
            let result = socket.send(Array(rest.prefix(partSize)))
            if result == 0 {
                rest = rest.dropFirst(partSize)
            } else if result == -EAGAIN, now() < deadline {
                guard await sleepUnlessCancelled(for: .milliseconds(5)) else { return }
            } else {
                return
            }
        }
    }

    /// The error for an answer that did not come, or cannot be read.
    package static func noAnswer(of node: StatusAddress, _ cause: any Error) -> LockstepError {
        LockstepError(
            .noAnswer,
            """
            The node "\(node.node)" of the cluster "\(node.cluster)" did not answer, or its answer cannot be read. \
            `lockstep status` shows whether it is still joining. If not, its process is stopped or runs another release.
            """,
            cause: cause)
    }

    /// Sends a question, if there is one, and receives all that comes until the connection ends; empty if it does not end in time.
    package static func ask(_ question: [UInt8] = [], at address: String) -> [UInt8] {
        let deadline = timeout.deadline
        guard case .success(let socket) = LocalSocket.connect(to: address),
            question.isEmpty || socket.send(question) == 0
        else { return [] }
        var bytes: [UInt8] = []
        while bytes.count < sizeMax {
            switch socket.receive() {
            case .message(let part, _):
                bytes += part
            case .nothing where now() < deadline:
                var polled = [pollfd(fd: socket.descriptor.number, events: Int16(POLLIN), revents: 0)]
                pollDescriptors(&polled, until: deadline)
            case .nothing, .tooLong:
                return []
            case .closed:
                return bytes
            }
        }
        return []
    }
}

extension NodeStatus {
    /// Asks a node of this host and user; it blocks until there is an answer.
    ///
    /// - Throws: ``LockstepError/Code/noAnswer``.
    package init(at address: StatusAddress, hashingState: Bool = false) throws(LockstepError) {
        self = try (hashingState ? Inquiry.hashes : .status).ask(at: address)
    }
}
