import Lockstep

/// A party's running copy of the machine, with the last reply to each client. It is a cache: the party's log can always rebuild it.
package final class Executor {
    /// The last request of a client that has run.
    @Wire
    struct Receipt: Codable {
        let number: UInt64
        let request: Digest
        let reply: [UInt8]?
    }

    @Wire
    struct State: Codable {
        let machine: [UInt8]
        let receipts: [[UInt8]: Receipt]
        let weight: Int
    }

    /// The number of the last batch that has run; nil until a state is loaded.
    private(set) var sequence: UInt64?
    /// The weight of all batches that have run.
    private(set) var weight = 0
    private(set) var receipts: [[UInt8]: Receipt] = [:]
    package private(set) var machine: any AgreedMachine
    private let flaw: ByzantineFlaw?

    package init(_ machine: any AgreedMachine, flaw: ByzantineFlaw? = nil) {
        self.machine = machine
        self.flaw = flaw
    }

    package static func digest(ofState state: [UInt8]) -> Digest { Cryptography.hash([8], state) }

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

    /// Runs the next batch, and returns the replies to those of its requests that had not run before.
    @discardableResult
    func run(_ batch: Batch) -> [(client: [UInt8], request: Digest, reply: [UInt8]?)] {
        sequence? += 1
        weight += batch.weight
        return batch.compactMap { request in
            guard request.number > receipts[request.client]?.number ?? 0 || flaw == .runOnce else { return nil }
            let receipt = Receipt(number: request.number, request: request.digest, reply: machine.run(request))
            receipts[request.client] = receipt
            return (request.client, receipt.request, receipt.reply)
        }
    }
}

extension AgreedMachine {
    func encoded() throws -> [UInt8] { try WireWriter.bytes(of: self) }

    func decoding(_ bytes: [UInt8]) throws -> Self { try WireReader.value(in: bytes) }

    fileprivate mutating func run(_ request: SignedRequest) -> [UInt8]? {
        // The client gets `undecodable` for nil. An error's text could differ between parties, so the answer leaves it out.
        guard let decoded: Request = try? WireReader.value(in: request.body),
            let reply = try? WireWriter.bytes(of: apply(decoded, from: PublicKey(bytes: request.client)))
        else { return nil }
        return reply.count <= Constitution.bodyBytesMax ? reply : nil
    }
}
