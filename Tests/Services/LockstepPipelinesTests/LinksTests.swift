import LockstepNetwork
import Logging
import Testing

@testable import Lockstep
@testable import LockstepPipelines

@Suite("The links of pipelines", .timeLimit(.minutes(10)))
struct LinksTests {
    private let address = ChannelAddress(id: .random(in: 1 ... .max), port: nil)
    private let credentials: ChannelCredentials
    private let listener: Links

    init() throws {
        credentials = try ChannelCredentials(
            name: "a", cluster: "links", key: .ofThisUser, security: nil, logger: Logger(label: "links"))
        listener = Links(try Channels(credentials, at: address, onThisHost: true, comingIn: nil))
    }

    @Test func `Packets of all forms and sizes keep their order while the socket fills up`() throws {
        let caller = Links(try Channels(credentials))
        let peer = try #require(caller.open(to: address))
        while caller.takeEvents(waitingUntil: 0).isEmpty { _ = listener.takeEvents(waitingUntil: 0) }
        let sent = (0..<UInt64(2000)).map { number in
            let values = (0..<number % 5).map { Value.bytes(Array(repeating: 7, count: Int($0 * number * 7))) }
            let messages: [Message] = [
                .submit(number, -1), .cancel(number), .answers([number, .max]), .results(number), .started(number),
                .piece(number, isLast: false),
                .batch(isSuspect: number % 2 == 0, mayKeep: number % 3 == 0, plain: [number]), .submit(number, .max),
            ]
            return Packet(messages[Int(number % 7)], values + (number % 11 == 0 ? [.lost] : []))
        }
        var received: [Packet] = []
        for turn in 0..<100_000 where received.count < sent.count {
            if turn < sent.count { caller.send(sent[turn], to: peer) }
            guard turn % 300 >= 100 else { continue }
            for case (_, .packet(let packet)) in caller.takeEvents(waitingUntil: 0) { received.append(packet) }
            for case (let sender, .packet(let packet)) in listener.takeEvents(waitingUntil: 0) {
                listener.send(packet, to: sender)
            }
        }
        func outline(_ packet: Packet) -> String { "\(packet.message) \(packet.values.map(\.byteCount))" }
        #expect(received.map(outline) == sent.map(outline))
    }

    @Test func `A process that has not proved the key cannot send a plain message`() throws {
        let socket = try LocalSocket.connect(to: "lockstep-channels/\(String(address.id, radix: 16))").get()
        #expect(socket.send(try #require(Packet(.results(0)).plain)) == 0)
        let events = (0..<3).flatMap { _ in listener.takeEvents(waitingUntil: 0) }
        #expect(events.map { "\($0.event)" } == ["closed(nil)"])
    }

    @Test func `A damaged plain packet is refused`() throws {
        let form = try #require(Packet(.submit(1, 2), [.bytes([3, 4])]).plain)
        let shortened = (1..<form.count).filter { (try? Packet(plain: Array(form[..<$0]))) != nil }
        // Only the end of the numbers leaves a whole packet, which has no values.
        #expect(shortened == [26])
        for place in [1, 2, 9, 26, 33] {
            var damaged = form
            damaged[place] = 0xff
            #expect(throws: PipelineError.self) { try Packet(plain: damaged) }
        }
    }
}
