import LockstepProtocol

/// A message that was copied out of its sender's ring, and for which no caller on this node waits.
package struct KeptMessage: Sendable {
    let sender: Int
    let position: UInt64
    let payload: [UInt8]
    /// The large update that the payload stands for, if any.
    private var bulk: SharedBytes?

    init(sender: Int, position: UInt64, payload: [UInt8]) {
        self.sender = sender
        self.position = position
        self.payload = payload
    }

    init(_ message: OrderedMulticast.Message) {
        self.init(sender: message.sender, position: message.position, payload: Array(message.payload))
    }

    /// Copies a message of the present view. A descriptor takes its update along.
    init(_ message: OrderedMulticast.Message, from store: BulkStore?) throws(ProtocolError) {
        self.init(message)
        bulk = try store?.take(describedBy: message.payload)
    }

    var byteCount: Int { bulk?.count ?? payload.count }

    /// Calls `body` with the message in the form in which it was delivered.
    func withMessage(_ body: (OrderedMulticast.Message) -> Void) {
        func run(_ bytes: UnsafeRawBufferPointer) {
            body(OrderedMulticast.Message(sender: sender, position: position, payload: bytes))
        }
        if let bulk { bulk.lend(to: run) } else { payload.withUnsafeBytes(run) }
    }
}
