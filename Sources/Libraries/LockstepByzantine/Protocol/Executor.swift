import Lockstep

/// A party's running copy of the machine, with the last reply to each client. It is a cache: the party's log can always rebuild it.
package final class Executor {
    /// The last request of a client that was executed.
    @Wire
    struct Receipt: Codable {
        let number: UInt64
        let request: Digest
        let reply: [UInt8]?
    }

    /// The contents of a checkpoint.
    @Wire
    struct State: Codable {
        let machine: [UInt8]
        let receipts: [[UInt8]: Receipt]
        let weight: Int
    }

    /// The number of the last batch that was executed; nil until a state is loaded.
    private(set) var sequence: UInt64?
    /// The approximate bytes of all executed batches.
    private(set) var weight = 0
    private var receipts: [[UInt8]: Receipt] = [:]
    package private(set) var machine: any AgreedMachine
    private let injectedBug: ByzantineBug?

    package init(_ machine: any AgreedMachine, injectedBug: ByzantineBug? = nil) {
        self.machine = machine
        self.injectedBug = injectedBug
    }

    /// Returns the hash that the parties sign for a checkpoint.
    package static func digest(ofState state: [UInt8]) -> Digest {
        // Each kind of hashed data has its own first byte, so that a state's hash cannot pass for a batch's hash.
        let checkpointTag: UInt8 = 8
        return Cryptography.hash([checkpointTag], state)
    }

    /// Returns the encoded state, which is equal on all parties.
    package func encoded() throws -> [UInt8] {
        try WireWriter.bytes(of: State(machine: machine.encoded(), receipts: receipts, weight: weight))
    }

    /// Replaces the state by an encoded state. Nothing changes if that fails.
    func load(_ bytes: [UInt8], at sequence: UInt64) throws {
        let state: State = try WireReader.value(in: bytes)
        machine = try machine.decoding(state.machine)
        receipts = state.receipts
        weight = state.weight
        self.sequence = sequence
    }

    /// Returns true if a client's request with this number, or a later request of that client, has been executed.
    func hasExecuted(_ number: UInt64, of client: [UInt8]) -> Bool {
        let lastNumber = receipts[client]?.number ?? 0
        return number <= lastNumber
    }

    /// Returns the reply to a request; nil unless the request is the last of its client to have been executed.
    func cachedReply(to request: SignedRequest) -> Reply? {
        guard let receipt = receipts[request.client], receipt.number == request.number else { return nil }
        return Reply(client: request.client, request: receipt.request, body: receipt.reply)
    }

    /// Applies the next batch to the machine, and returns the replies. A request that was executed before is skipped.
    @discardableResult
    func execute(_ batch: Batch) -> [Reply] {
        // `sequence` is nil only before the first `load`, and `Agreement.restore` loads a state before any batch runs.
        sequence? += 1
        weight += batch.weight
        // Only the simulator takes out the rule that a request runs once.
        let skipsRepeats = injectedBug != .runOnce
        var replies: [Reply] = []
        for request in batch {
            let isRepeat = hasExecuted(request.number, of: request.client)
            if isRepeat, skipsRepeats { continue }
            let reply = Reply(client: request.client, request: request.digest, body: machine.execute(request))
            receipts[request.client] = Receipt(number: request.number, request: reply.request, reply: reply.body)
            replies.append(reply)
        }
        return replies
    }
}

extension AgreedMachine {
    func encoded() throws -> [UInt8] { try WireWriter.bytes(of: self) }

    func decoding(_ bytes: [UInt8]) throws -> Self { try WireReader.value(in: bytes) }

    /// Applies a request, and returns the encoded reply; nil if the request or the reply has no valid encoding.
    fileprivate mutating func execute(_ request: SignedRequest) -> [UInt8]? {
        // The client gets `undecodable` for nil. An error's text could differ between parties, so the answer leaves it out.
        guard let decoded: Request = try? WireReader.value(in: request.body),
            let reply = try? WireWriter.bytes(of: apply(decoded, from: PublicKey(bytes: request.client)))
        else { return nil }
        return reply.count <= CommitteeParameters.bodyBytesMax ? reply : nil
    }
}
