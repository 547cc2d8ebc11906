/// The packets that the dispatcher has yet to send, and the connections that it ends.
final class Outbox {
    /// The most answers in one packet, so that a packet of small answers fits into one message.
    private static let answersPerPacketMax = 1024

    private(set) var packets: [(peer: Peer, packet: Packet)] = []
    private var answers: [Peer: (numbers: [UInt64], values: [Value])] = [:]
    private var releases: [Peer: [UInt64]] = [:]
    /// The connections that end after their packets.
    var closings: [Peer] = []

    func send(_ message: Message, _ values: [Value] = [], to peer: Peer) {
        packets.append((peer, Packet(message, values)))
    }

    /// Sends an answer together with the others for the same caller.
    func answer(_ number: UInt64, with value: Value, to peer: Peer) {
        answers[peer, default: ([], [])].numbers.append(number)
        answers[peer]?.values.append(value)
        if answers[peer]?.numbers.count == Self.answersPerPacketMax,
            let (numbers, values) = answers.removeValue(forKey: peer)
        {
            send(.answers(numbers), values, to: peer)
        }
    }

    /// Tells a worker that it may drop a kept result, together with the other results that it may drop.
    func release(_ number: UInt64, at peer: Peer) { releases[peer, default: []].append(number) }

    func takePackets() -> [(peer: Peer, packet: Packet)] {
        for (peer, (numbers, values)) in answers { send(.answers(numbers), values, to: peer) }
        for (peer, numbers) in releases { send(.release(numbers), to: peer) }
        answers.removeAll(keepingCapacity: true)
        releases.removeAll(keepingCapacity: true)
        return exchange(&packets, with: [])
    }
}
