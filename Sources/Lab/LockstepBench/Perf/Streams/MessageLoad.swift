import Dispatch
import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet
import LockstepStreams
import Synchronization

/// The values of the measurement: 100 bytes, which begin with the time at which they were sent.
enum TimedValue {
    static let byteCount = 100
    /// The number of records that a pipeline has on their way.
    static let window = 256
    /// The pause between the acknowledgement of a timed record and the next record.
    static let pauseMicroseconds: UInt32 = 200
    /// The value that ends a reader.
    static let last = [UInt8](repeating: 0, count: byteCount)

    static var present: [UInt8] {
        var value = last
        value.overwrite(0..<8, with: Int(now()))
        return value
    }

    /// Returns the nanoseconds since a value was sent; nil for the last value.
    static func age(of value: ArraySlice<UInt8>) -> UInt64? {
        var reader = ByteReader(value)
        return (try? reader.int64()).flatMap { $0 == 0 ? nil : UInt64(clamping: Int(now()) - $0) }
    }
}

extension [UInt64] {
    /// The 100 percentiles from 0 to 99, without the first tenth of the values, in which the systems warm up.
    var quantiles: [UInt64] {
        let sorted = dropFirst(count / 10).sorted()
        return (0..<100).map { sorted.isEmpty ? 0 : sorted[$0 * sorted.count / 100] }
    }
}

/// A blocking connection with a buffer for its input.
final class BufferedSocket: @unchecked Sendable {
    // Unchecked: one thread at a time uses a socket.
    private let socket: PlainSocket
    private var input: ArraySlice<UInt8> = []
    private var buffer = [UInt8](repeating: 0, count: 1 << 16)

    init(_ server: NodeAddress, patience seconds: Int = 30) throws {
        socket = try PlainSocket.connected(to: server)
        var limit = timeval(tv_sec: seconds, tv_usec: 0)
        var one = Int32(1)
        setsockopt(socket.descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
        setsockopt(socket.descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, 4)
    }

    var hasInput: Bool { !input.isEmpty }

    func send(_ bytes: [UInt8]) throws { try bytes.withUnsafeBytes { try socket.send($0) } }

    func take(_ count: Int) throws -> ArraySlice<UInt8> {
        while input.count < count { try receive() }
        defer { input = input.dropFirst(count) }
        return input.prefix(count)
    }

    /// Returns the next line without its end.
    func line() throws -> ArraySlice<UInt8> {
        while !input.contains(10) { try receive() }
        return try take(input.prefix { $0 != 10 }.count + 1).dropLast(2)
    }

    private func receive() throws {
        let count = read(socket.descriptor, &buffer, buffer.count)
        guard count > 0 else { throw ProgramFailure("A server has closed its connection, or did not answer in time.") }
        input = (Array(input) + buffer[..<count])[...]
    }
}

/// A producer and a consumer of one stream, each with a connection of its own. Every request has one record.
protocol MessageLoad: Sendable {
    var producer: BufferedSocket { get }

    func request(for value: [UInt8]) -> [UInt8]

    func awaitAcknowledgement() throws

    /// Waits for the next values.
    func consume() throws -> [ArraySlice<UInt8>]
}

extension MessageLoad {
    /// Returns the percentiles of the nanoseconds from the producer to the consumer.
    func measureLatency(seconds: Double) throws -> [UInt64] {
        let reading = DispatchGroup()
        let result = Mutex<Result<[UInt64], any Error>>(.success([]))
        DispatchQueue.global().async(group: reading) {
            let times = Result {
                var ages: [UInt64?] = []
                while ages.last != .some(nil) { ages += try consume().map(TimedValue.age) }
                return ages.compactMap(\.self)
            }
            result.withLock { $0 = times }
        }
        let watch = Stopwatch()
        while watch.seconds < seconds {
            try producer.send(request(for: TimedValue.present))
            try awaitAcknowledgement()
            usleep(TimedValue.pauseMicroseconds)
        }
        try producer.send(request(for: TimedValue.last))
        try awaitAcknowledgement()
        reading.wait()
        return try result.withLock { try $0.get() }.quantiles
    }

    /// Returns the acknowledged records a second, with a full window of requests on their way.
    func measureRate(seconds: Double) throws -> UInt64 {
        let watch = Stopwatch()
        let request = request(for: TimedValue.present)
        var sent = 0
        var acknowledged = 0
        repeat {
            let count = watch.seconds < seconds ? TimedValue.window - (sent - acknowledged) : 0
            try producer.send(Array(repeatElement(request, count: count).joined()))
            sent += count
            repeat {
                try awaitAcknowledgement()
                acknowledged += 1
            } while producer.hasInput && acknowledged < sent
        } while acknowledged < sent || watch.seconds < seconds
        return UInt64(Double(acknowledged) / watch.seconds)
    }
}

/// The load on two Kafka ports, with `Produce` 3 and `Fetch` 4.
final class KafkaLoad: MessageLoad {
    static let topic = "kafka"

    let producer: BufferedSocket
    private let consumer: BufferedSocket
    private let offset = Atomic(0)

    init(producingAt one: NodeAddress, consumingAt other: NodeAddress) throws {
        (producer, consumer) = (try BufferedSocket(one), try BufferedSocket(other))
    }

    /// Returns a request whose fields are followed by the only partition of the only topic.
    private func frame(
        key: Int, version: Int, fields: (inout ByteWriter) -> Void, partition: (inout ByteWriter) -> Void
    ) -> [UInt8] {
        var writer = ByteWriter()
        for number in [0, key << 16 | version, 0] { writer.int32(number) }
        writer.string(nil)
        fields(&writer)
        writer.int32(1)
        writer.string(Self.topic)
        for number in [1, 0] { writer.int32(number) }
        partition(&writer)
        writer.written.overwrite(0..<4, with: writer.written.count - 4)
        return writer.written
    }

    /// Reads a response up to the partition's error code, which has some bytes before it apart from the topic's name.
    private func response(on socket: BufferedSocket, skipping count: Int) throws -> ByteReader {
        var length = ByteReader(try socket.take(4))
        var reader = ByteReader(try socket.take(length.int32()).dropFirst(count + Self.topic.utf8.count))
        let code = try reader.int16()
        guard code == 0 else { throw ProgramFailure("The Kafka port has answered with the error \(code).") }
        return reader
    }

    func request(for value: [UInt8]) -> [UInt8] {
        frame(key: 0, version: 3) { writer in
            for number in [-1, -1, 0, 30_000] { writer.int16(number) }
        } partition: {
            $0.bytes(RecordBatch.bytes(ofValue: value))
        }
    }

    func awaitAcknowledgement() throws { _ = try response(on: producer, skipping: 18) }

    func consume() throws -> [ArraySlice<UInt8>] {
        let fetch = frame(key: 1, version: 4) { writer in
            for number in [-1, 500, 1, 1 << 20] { writer.int32(number) }
            writer.int8(0)
        } partition: { writer in
            writer.int64(offset.load(ordering: .relaxed))
            writer.int32(1 << 20)
        }
        try consumer.send(fetch)
        var reader = try response(on: consumer, skipping: 22)
        var values = [ArraySlice<UInt8>]()
        _ = try reader.take(24)
        while !reader.rest.isEmpty {
            offset.store(try reader.int64() + 1, ordering: .relaxed)
            values.append(try reader.take(reader.int32()).dropLast().suffix(TimedValue.byteCount))
        }
        return values
    }
}

/// The load on a stream of JetStream with three replicas. Both connections go to the stream's leader, and the consumer is the quickest
/// kind: it gets its messages pushed, and acknowledges none.
final class JetStreamLoad: MessageLoad {
    let producer: BufferedSocket
    private let consumer: BufferedSocket
    private let name: String

    /// - Parameter storage: `memory` or `file`. Only a stream in memory gets a consumer.
    init(_ servers: Servers, storage: String) throws {
        name = storage
        let stream = #"{"name": "\#(name)", "subjects": ["\#(name)"], "storage": "\#(storage)", "num_replicas": 3}"#
        let deadline = ContinuousClock.now + PerfLimits.answer
        var leader: Int?
        while leader == nil {
            guard .now < deadline, Interruption.signal == nil else {
                throw ProgramFailure("JetStream has not created a stream in time.")
            }
            usleep(200_000)
            let reply = try? Self.ask(
                "STREAM.CREATE.\(name)", stream, on: Self.connect(servers.addresses[0], inbox: "setup", patience: 2))
            leader = reply?.firstMatch(of: /"leader":"(\d)"/).flatMap { Int($0.1) }
        }
        producer = try Self.connect(servers.addresses[leader ?? 0], inbox: "setup")
        consumer = try Self.connect(servers.addresses[leader ?? 0], inbox: "\(name)-reader")
        let reader =
            #"{"stream_name": "\#(name)", "config": {"deliver_subject": "\#(name)-reader", "ack_policy": "none"}}"#
        if storage == "memory", case let reply = try Self.ask("CONSUMER.CREATE.\(name)", reader, on: producer),
            reply.contains("\"error\"")
        {
            throw ProgramFailure("JetStream has refused a consumer: \(reply)")
        }
    }

    private static func connect(_ server: NodeAddress, inbox: String, patience: Int = 30) throws -> BufferedSocket {
        let socket = try BufferedSocket(server, patience: patience)
        try socket.send(Array("CONNECT {\"verbose\": false}\r\nSUB \(inbox) 1\r\n".utf8))
        return socket
    }

    private static func ask(_ subject: String, _ body: String, on socket: BufferedSocket) throws -> String {
        try socket.send(Array("PUB $JS.API.\(subject) setup \(body.utf8.count)\r\n\(body)\r\n".utf8))
        return String(decoding: try message(on: socket), as: UTF8.self)
    }

    private static func message(on socket: BufferedSocket) throws -> ArraySlice<UInt8> {
        while true {
            let line = try socket.line()
            if line.starts(with: "PING".utf8) { try socket.send(Array("PONG\r\n".utf8)) }
            guard line.starts(with: "MSG".utf8),
                let count = Int(String(decoding: line.split(separator: 32).last ?? [], as: UTF8.self))
            else { continue }
            return try socket.take(count + 2).dropLast(2)
        }
    }

    func request(for value: [UInt8]) -> [UInt8] { "PUB \(name) setup \(value.count)\r\n".utf8 + value + [13, 10] }

    func awaitAcknowledgement() throws {
        let reply = try Self.message(on: producer)
        guard !reply.starts(with: #"{"error""#.utf8) else {
            throw ProgramFailure("JetStream has failed: \(String(decoding: reply, as: UTF8.self))")
        }
    }

    func consume() throws -> [ArraySlice<UInt8>] { [try Self.message(on: consumer)] }
}
