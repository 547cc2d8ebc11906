/// The things that one party needs beside its ``Agreement``, and that are no part of its durable state.
package final class PartyContext {
    let parameters: CommitteeParameters
    /// The party's index in the committee.
    let index: Int
    package let executor: Executor
    /// The messages that may be sent once the state that has caused them is durable.
    package var outbox: [Outgoing] = []
    private let makeSignature: Cryptography.Sign

    package init(
        _ parameters: CommitteeParameters, index: Int, machine: any AgreedMachine, sign: @escaping Cryptography.Sign
    ) {
        self.parameters = parameters
        self.index = index
        executor = Executor(machine, injectedBug: parameters.injectedBug)
        makeSignature = sign
    }

    /// The rule that the simulator has taken out; always nil in a running party.
    var injectedBug: ByzantineBug? { parameters.injectedBug }

    /// Returns true if this party is the leader of a view.
    func leads(_ view: UInt64) -> Bool { parameters.leader(of: view) == index }

    /// Returns a statement with this party's signature.
    package func sign(_ statement: Statement) -> Signed {
        Signed(statement, party: index, signature: makeSignature(parameters.text(of: statement)))
    }

    /// Queues a message for one other party.
    func send(_ message: Message, to party: Int) { outbox.append(Outgoing(message, to: party)) }

    /// Queues a message for all other parties.
    func broadcast(_ message: Message) { outbox.append(Outgoing(message)) }

    /// Signs some replies with one signature, and queues each reply for its client.
    func answer(_ replies: [Reply]) {
        for answer in Answer.make(replies, sign: sign) {
            outbox.append(Outgoing(.answer(answer)))
        }
    }
}
