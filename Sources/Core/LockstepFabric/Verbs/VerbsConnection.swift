import CLockstep
import Synchronization

/// The two queue pairs of one channel to one peer, each with its completions: one that sends, and one that receives.
struct VerbsConnection: Sendable {
    struct End: Sendable {
        let queuePair: VerbsHandle
        let completions: VerbsHandle
        let number: UInt32
        /// The limit of bytes that a request carries inline.
        let inlineBytes: Int
    }

    /// The numbers that a peer needs for connecting to both queue pairs.
    struct Numbers: Codable, Sendable {
        let sender: UInt32
        let receiver: UInt32
        /// The sequence number of the sender's first packet.
        let firstPacket: UInt32
    }

    let sender: End
    let receiver: End
    private let down = Fence()

    /// The waking writes that arrive while this node does not poll. The peer's device holds further writes back, and retries after 0.64 ms.
    static let receives = 256

    /// - Parameter domain: The domain of the memory that the peer may write.
    init(
        announcedAt completionChannel: VerbsHandle?, on port: VerbsPort, limits: lockstep_verbs_port,
        receivingIn domain: VerbsHandle
    ) throws(FabricError) {
        let settings = port.settings
        guard settings.queueDepth <= limits.queue_depth_max, settings.queueDepth <= limits.completions_max else {
            throw FabricError(
                """
                \(port.choice.port.device) queues at most \(min(limits.queue_depth_max, limits.completions_max)) \
                requests for one peer, and \(settings.queueDepth) are needed. Use another device, or the fabric \
                `.tcp()`.
                """
            )
        }
        let sent = try VerbsHandle.completions(settings.queueDepth, on: port.device, announcedAt: nil)
        var request = lockstep_verbs_queue_pair()
        request.sends = UInt32(settings.queueDepth)
        request.inline_bytes = UInt32(settings.inlineBytes)
        let sending = try VerbsHandle.queuePair(&request, in: port.domain, completions: sent)
        sender = End(
            queuePair: sending, completions: sent, number: request.number, inlineBytes: Int(request.inline_bytes)
        )

        let received = try VerbsHandle.completions(Self.receives, on: port.device, announcedAt: completionChannel)
        request = lockstep_verbs_queue_pair()
        request.sends = 1
        request.receives = UInt32(Self.receives)
        let receiving = try VerbsHandle.queuePair(&request, in: domain, completions: received)
        receiver = End(queuePair: receiving, completions: received, number: request.number, inlineBytes: 0)
    }

    /// Returns a sequence number that the late packets of an earlier connection are unlikely to have.
    static func randomFirstPacket() -> UInt32 { .random(in: 0..<1 << 24) }

    func numbers(firstPacket: UInt32) -> Numbers {
        Numbers(sender: sender.number, receiver: receiver.number, firstPacket: firstPacket)
    }

    /// Connects both queue pairs with those of a peer's connection.
    func connect(
        to peer: Numbers, from choice: RDMAChoice, by path: lockstep_verbs_path, firstPacket: UInt32
    ) throws(FabricError) {
        try Self.connect(sender, from: choice, by: path, peer.receiver, firstPacket)
        try Self.connect(receiver, from: choice, by: path, peer.sender, peer.firstPacket)
        let result = lockstep_verbs_receive(receiver.queuePair.pointer, UInt32(Self.receives))
        guard result == 0 else {
            throw .system("The RDMA device refuses receive requests", -result, mend: "Use another port.")
        }
    }

    private static func connect(
        _ end: End, from choice: RDMAChoice, by path: lockstep_verbs_path, _ number: UInt32, _ firstPacket: UInt32
    ) throws(FabricError) {
        var path = path
        path.number = number
        path.first_packet = firstPacket
        let result = lockstep_verbs_connect(end.queuePair.pointer, &path)
        guard result == 0 else {
            throw .system(
                "No RDMA connection can be made from \(choice.reason)", -result,
                mend: pathMend
            )
        }
    }

    /// Lets the completion channel announce the next waking write. Returns false if the device refuses that.
    func arm() -> Bool { lockstep_verbs_arm(receiver.completions.pointer) == 0 }

    /// Takes the waking writes that have come, and makes room for more. Returns their number.
    ///
    /// A queue pair that has failed or is fenced completes all its receive requests with an error. Those are no writes, and end the connection.
    func takeWakes() -> Int {
        let total = withUnsafeTemporaryAllocation(of: lockstep_verbs_completion.self, capacity: 16) { completed in
            var total = 0
            var count: Int
            repeat {
                count = max(
                    0,
                    Int(
                        lockstep_verbs_poll(receiver.completions.pointer, completed.baseAddress, Int32(completed.count))
                    ))
                let writes = completed.prefix(count).count { $0.status == 0 }
                if writes < count, isUp { fence() }
                total += writes
            } while count == completed.count
            return total
        }
        // A fenced queue pair would complete each new request at once.
        if total > 0, isUp { _ = lockstep_verbs_receive(receiver.queuePair.pointer, UInt32(total)) }
        return total
    }

    /// Returns the request for a write of registered bytes, which carries them inline if they fit.
    func makeWrite(of bytes: UnsafeRawBufferPointer, key: UInt32, to target: RemoteAddress) -> lockstep_verbs_write {
        var write = lockstep_verbs_write()
        write.source = UInt64(UInt(bitPattern: bytes.baseAddress))
        write.source_key = key
        write.length = UInt32(bytes.count)
        write.destination = target.address
        write.destination_key = target.key
        if bytes.count <= sender.inlineBytes { write.flags = LOCKSTEP_VERBS_INLINE.rawValue }
        return write
    }

    /// Writes registered bytes, whose completion shows that the path works.
    func probe(with bytes: UnsafeRawBufferPointer, key: UInt32, to target: RemoteAddress) throws(FabricError) {
        var write = makeWrite(of: bytes, key: key, to: target)
        write.flags |= LOCKSTEP_VERBS_SIGNALLED.rawValue
        let result = lockstep_verbs_post(sender.queuePair.pointer, &write)
        guard result == 0 else {
            throw .system("The RDMA device refuses writes", -result, mend: "Use another port.")
        }
    }

    /// Returns true if one more write of a probe has arrived. Throws if the device has given a write up.
    func takeProbe() throws(FabricError) -> Bool {
        var completion = lockstep_verbs_completion()
        let count = lockstep_verbs_poll(sender.completions.pointer, &completion, 1)
        guard count >= 0, completion.status == 0 else {
            throw FabricError("A test write over RDMA did not reach the peer (\(completion.reason)). \(Self.pathMend)")
        }
        return count > 0
    }

    private static let pathMend =
        "Check that both hosts reach each other over these addresses, and that no filter drops UDP port 4791."

    /// Returns true if a queue pair or a queue of completions of this connection has the address.
    func hasQueue(at address: UInt) -> Bool {
        [sender.queuePair, sender.completions, receiver.queuePair, receiver.completions].contains {
            UInt(bitPattern: $0.pointer) == address
        }
    }

    /// False once the connection is fenced.
    var isUp: Bool { !down.isSet.load(ordering: .relaxed) }

    private final class Fence: Sendable {
        let isSet = Atomic<Bool>(false)
    }

    /// Stops all sending and receiving.
    func fence() {
        down.isSet.store(true, ordering: .relaxed)
        _ = lockstep_verbs_fence(receiver.queuePair.pointer)
        _ = lockstep_verbs_fence(sender.queuePair.pointer)
    }
}

extension lockstep_verbs_completion {
    /// The status of a failed write in words, with the code of the adapter's vendor.
    var reason: String {
        "\(String(cString: lockstep_verbs_status_text(status))), vendor's code 0x\(String(vendor_code, radix: 16))"
    }
}
