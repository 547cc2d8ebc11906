/// The valid messages that wait to be logged.
struct Inbox {
    /// The most bytes of each party, and of all clients together. A flood from one party so leaves room for the others.
    private static let bytesMax = 16 << 20

    private(set) var messages: [Message] = []
    /// The bytes by the indices of their senders, or nil for clients.
    private var bytes: [Int?: Int] = [:]
    /// The highest number of each client's requests.
    private var numbers: [[UInt8]: UInt64] = [:]
    /// The last batch that the party has run, or will run with the messages that were added.
    private var reach: UInt64 = 0

    /// Returns true if a message has room, and may be new. All parties send the same history to a party that is behind.
    func wants(_ message: Message, from party: Int?) -> Bool {
        guard bytes[party, default: 0] < Self.bytesMax else { return false }
        return switch message {
        case .request(let request): request.number > numbers[request.client, default: 0]
        case .decision(let certificate, _), .checkpoint(let certificate, _): certificate.statement.sequence > reach
        default: true
        }
    }

    mutating func add(_ message: Message, from party: Int?) {
        if case .request(let request) = message { numbers[request.client] = request.number }
        bytes[party, default: 0] += message.weight
        messages.append(message)
        extendReach(by: message)
    }

    mutating func take() -> [Message] {
        bytes = [:]
        numbers = [:]
        return exchange(&messages, with: [])
    }

    /// Records the last batch after the messages that were taken, or 0 if those may be lost.
    mutating func note(executed: UInt64) {
        reach = executed
        for message in messages { extendReach(by: message) }
    }

    private mutating func extendReach(by message: Message) {
        switch message {
        case .decision(let certificate, _) where certificate.statement.sequence == reach + 1: reach += 1
        case .checkpoint(let certificate, _): reach = max(reach, certificate.statement.sequence)
        default: break
        }
    }
}

extension Message {
    /// The approximate size in bytes.
    var weight: Int {
        switch self {
        case .request(let request): request.byteCount
        case .proposal(_, let batch), .unlistedProposal(_, let batch), .viewChange(_, let batch),
            .decision(_, let batch):
            batch.weight
        case .checkpoint(_, let state): state.count
        case .newView(let newView): Certificate.approximateBytes * newView.changes.count
        case .answer, .vote, .evidence, .status: 256
        }
    }
}
