import Lockstep

extension SimulatedSocket {
    /// Returns true if a message carries a published change to a client.
    package static func isNews(_ bytes: [UInt8]) -> Bool {
        if case .change? = try? ClientMessage(decoding: bytes) { true } else { false }
    }

    /// Returns true if a message is a client's request that only a member with a majority can answer.
    package static func needsMajority(_ bytes: [UInt8]) -> Bool {
        if case .request(_, let request)? = try? ClientMessage(decoding: bytes) { !request.isLocal } else { false }
    }

    /// Returns a client's update with another sequence number; nil if the message is not an update.
    package static func renumbered(_ bytes: [UInt8]) -> [UInt8]? {
        guard
            case .request(
                let number, .update(let group, let id, let timeout, let method, let baggage, let arguments))? =
                try? ClientMessage(decoding: bytes)
        else { return nil }
        let other = ClientCallID(session: id.session, sequence: id.sequence + 32, settled: id.settled)
        let request = ClientRequest.update(
            group, other, patience: timeout, method: method, baggage: baggage, arguments: arguments)
        return ClientMessage.request(number, request).encoded()
    }
}
