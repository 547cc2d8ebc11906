import Dispatch
import Glibc
import Lockstep
import LockstepTesting
import Testing

@testable import LockstepKafka
@testable import LockstepStreams

/// A field of a request.
private enum Field {
    case int8(Int), int16(Int), int32(Int), int64(Int), string(String?), bytes([UInt8])

    /// One topic with one partition.
    static func partition(_ index: Int = 0, of topic: String = "a") -> [Field] {
        [.int32(1), .string(topic), .int32(1), .int32(index)]
    }

    static func frame(_ key: Int, _ version: Int, _ fields: [Field]) -> [UInt8] {
        var writer = ByteWriter()
        for field in [.int16(key), .int16(version), .int32(7), .string("test")] + fields {
            switch field {
            case .int8(let number): writer.int8(number)
            case .int16(let number): writer.int16(number)
            case .int32(let number): writer.int32(number)
            case .int64(let number): writer.int64(number)
            case .string(let text): writer.string(text)
            case .bytes(let bytes): writer.bytes(bytes)
            }
        }
        return writer.written
    }
}

/// A client that never repeats a request.
private final class KafkaClient: Sendable {
    private let queue = DispatchQueue(label: "kafka-client")
    private let file = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)

    init(_ server: KafkaServer) {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(server.address.port).bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        _ = withUnsafeBytes(of: address) {
            connect(file, $0.assumingMemoryBound(to: sockaddr.self).baseAddress, socklen_t($0.count))
        }
    }

    deinit { close(file) }

    /// False if the server's port was closed.
    var isConnected: Bool {
        var address = sockaddr()
        var length = socklen_t(MemoryLayout<sockaddr>.size)
        return getpeername(file, &address, &length) == 0
    }

    /// Sends a request, and returns its response after the header; nil if the server closes the connection.
    func exchange(_ frame: [UInt8], isLast: Bool = false) async -> ByteReader? {
        let response: [UInt8]? = await withCheckedContinuation { [file] done in
            queue.async {
                var request = ByteWriter()
                var length = UInt32(0)
                request.bytes(frame)
                _ = send(file, request.written, request.written.count, Int32(MSG_NOSIGNAL))
                if isLast { shutdown(file, Int32(SHUT_WR)) }
                guard recv(file, &length, 4, Int32(MSG_WAITALL)) == 4 else { return done.resume(returning: nil) }
                var response = [UInt8](repeating: 0, count: Int(length.bigEndian))
                _ = recv(file, &response, response.count, Int32(MSG_WAITALL))
                done.resume(returning: response)
            }
        }
        return response.map { ByteReader($0.dropFirst(4)) }
    }

    /// Returns the response to a request, without its first bytes.
    func ask(_ api: API, _ version: Int, _ fields: [Field], skipping count: Int = 0) async throws -> ByteReader {
        var response = try #require(await exchange(Field.frame(api.rawValue, version, fields)))
        _ = try response.take(count)
        return response
    }

    func code(_ api: API, _ version: Int, _ fields: [Field], skipping count: Int = 0) async throws -> ErrorCode? {
        var response = try await ask(api, version, fields, skipping: count)
        return ErrorCode(rawValue: try response.int16())
    }

    /// Returns the batch's offset, or the name of the error.
    func produce(_ batch: [UInt8], partition: Int = 0, transaction: String? = nil) async throws -> String {
        var response = try await ask(
            .produce, 3, [.string(transaction), .int16(-1), .int32(0)] + Field.partition(partition) + [.bytes(batch)],
            skipping: 15)
        let code = try #require(ErrorCode(rawValue: try response.int16()))
        return code == .none ? "\(try response.int64())" : "\(code)"
    }
}

/// Returns a batch of two records, with some fields of its header replaced.
private func batch(_ changes: (Range<Int>, Int)...) -> [UInt8] {
    var bytes = RecordBatch.bytes(
        of: ["1", "2"].map {
            RawRecord(time: 5, key: [107], value: Array($0.utf8), headers: [RecordHeader("h", value: nil)])
        })
    for (places, number) in changes { bytes.overwrite(places, with: number) }
    return sealed(bytes)
}

/// Gives a batch its CRC-32C, computed bit by bit.
private func sealed(_ batch: [UInt8]) -> [UInt8] {
    var bytes = batch
    let sum = bytes[21...].reduce(UInt32.max) { sum, byte in
        (0..<8).reduce(sum ^ UInt32(byte)) { sum, _ in sum >> 1 ^ (sum & 1) * 0x82F6_3B78 }
    }
    bytes.overwrite(17..<21, with: Int(~sum))
    return bytes
}

@Suite("The Kafka port", .timeLimit(.minutes(3)))
struct KafkaTests {
    /// Runs a test with two servers and the stream `a`.
    private func withServers(password: String? = nil, _ body: ([KafkaServer], RecordStream<Int>) async throws -> Void)
        async throws
    {
        var configuration = PortConfiguration(listen: "127.0.0.1:0")
        configuration.password = password
        try await withCluster(of: 2) { nodes in
            let streams = try await hostStreams(on: nodes)
            let tasks = zip(streams, nodes).map { streams, node in
                Task { [configuration] in try await KafkaServer(serving: streams, on: node, configuration) }
            }
            let servers = [try await tasks[0].value, try await tasks[1].value]
            defer { Task { for server in servers { await server.close() } } }
            try await body(servers, streams[0].stream("a"))
            try await streams[0].expectInvariants()
            for node in nodes { #expect(await node.report().groups.allSatisfy { $0.replica.divergence == nil }) }
        }
    }

    @Test(
        "A batch that an idempotent producer repeats at another node is stored once, and a batch out of order is not stored"
    )
    func idempotence() async throws {
        try await withServers { servers, stream in
            var response = try await KafkaClient(servers[0]).ask(
                .initProducerID, 0, [.string(nil), .int32(0)], skipping: 6)
            let producer = try response.int64()
            _ = try await stream.streams.stream("other", of: Int.self)
            try await stream.streams.delete("other")
            let steps = [
                (0, 2, "outOfOrderSequenceNumber"), (0, 0, "0"), (0, 2, "2"), (0, 0, "0"),
                (0, 6, "outOfOrderSequenceNumber"),
                (1, 4, "outOfOrderSequenceNumber"), (1, 0, "4"), (0, 4, "invalidProducerEpoch"),
            ]
            for (index, (epoch, sequence, expected)) in steps.enumerated() {
                #expect(
                    try await KafkaClient(servers[index % 2]).produce(
                        batch((43..<51, producer), (51..<53, epoch), (53..<57, sequence))) == expected)
            }
            #expect(try await stream.offsets() == [0..<6])
        }
    }

    @Test("A damaged or oversized batch, or a marker, gets Kafka's error, and stores nothing")
    func badBatches() async throws {
        try await withServers { servers, stream throws in
            let client = KafkaClient(servers[0])
            let damaged = [
                batch().dropLast() + [9], batch((16..<17, 1)),
                batch() + batch(), [],
            ]
            for bytes in damaged { #expect(try await client.produce(bytes) == "corruptMessage") }
            #expect(
                try await client.produce(RecordBatch.bytes(ofValue: Array(repeating: 0, count: 16 << 20)))
                    == "messageTooLarge")
            #expect(try await client.produce(batch(), partition: 1) == "unknownTopicOrPartition")
            let invalid =
                [batch((23..<27, 2), (57..<61, 3)), batch((23..<27, 5))]
                + [1, 2, 3, 4, 5, 8, 16, 32].map { batch((21..<23, $0)) }
            for bytes in invalid { #expect(try await client.produce(bytes) == "invalidRecord") }
            #expect(try await client.produce(batch(), transaction: "t") == "invalidRecord")
            #expect(try await stream.offsets() == [0..<0])
        }
    }

    @Test(
        "An unknown request or version gets Kafka's error, and only ApiVersions may be repeated",
        arguments: [(18, 5), (999, 0), (0, 2), (1, 19)])
    func versions(key: Int, version: Int) async throws {
        try await withServers { servers, _ in
            let client = KafkaClient(servers[0])
            var response = try #require(await client.exchange(Field.frame(key, version, [])))
            #expect(try response.int16() == ErrorCode.unsupportedVersion.rawValue)
            #expect(await (client.exchange(Field.frame(18, 0, [])) != nil) == (key == 18))
        }
    }

    @Test("A fetch waits for a record of Swift, and Swift reads the records of Kafka, also compressed")
    func bothSides() async throws {
        try await withServers { servers, stream in
            let fields =
                [.int32(-1), .int32(30_000), .int32(1), .int32(1), .int8(0)] + Field.partition() + [
                    .int64(0), .int32(1),
                ]
            let frame = Field.frame(1, 4, fields)
            let fetch = Task { await KafkaClient(servers[1]).exchange(frame).map { Array($0.rest.dropFirst(45)) } }
            try await stream.append(7)
            let fetched = try RecordBatch(#require(await fetch.value))
            _ = try fetched.admitted(by: TopicSettings([:]), at: 0)
            #expect(fetched.deliveries(from: 0, of: 0).map { $0.event(as: Int.self).text } == ["0 7"])
            let compressed = try RecordBatch(batch()).admitted(by: TopicSettings(["compression.type": "gzip"]), at: 0)
            for bytes in [compressed.bytes, batch()] { _ = try await KafkaClient(servers[0]).produce(bytes) }
            #expect(try await stream.first(4) == ["0 7", "1 1", "2 2", "3 1"])
        }
    }

    @Test("A search by time finds a batch whose producer has left the latest time to the broker")
    func missingTime() async throws {
        try await withServers { servers, stream in
            _ = try await KafkaClient(servers[0]).produce(batch((35..<43, -1)))
            #expect(try await stream.records(from: .time(Timestamp(nanoseconds: 1))).offsets == [0: 0])
        }
    }

    @Test("A compacted topic keeps its records whatever its retention says, until its policy changes")
    func compaction() async throws {
        try await withServers { servers, stream in
            for (name, value, kept) in [
                ("cleanup.policy", "compact", 0..<1), ("retention.records", "1", 0..<2),
                ("cleanup.policy", "delete", 2..<3),
            ] {
                try await stream.append(1, key: "k")
                let fields: [Field] = [
                    .int32(1), .int8(2), .string("a"), .int32(1), .string(name), .int8(0), .string(value), .int8(0),
                ]
                #expect(
                    try await KafkaClient(servers[0]).code(.incrementalAlterConfigs, 0, fields, skipping: 8)
                        == ErrorCode.none)
                #expect(try await stream.offsets() == [kept])
                let deletion = try await KafkaClient(servers[0]).code(
                    .deleteRecords, 0, Field.partition() + [.int64(0), .int32(0)], skipping: 27)
                #expect(deletion == (value == "delete" ? ErrorCode.none : .policyViolation))
            }
        }
    }

    @Test("A server that stops answers each batch that it has stored")
    func plannedStop() async throws {
        try await withServers { servers, stream in
            let fields: [Field] = [.string(nil), .int16(-1), .int32(0)] + Field.partition() + [.bytes(batch())]
            let frame = Field.frame(API.produce.rawValue, 3, fields)
            let producers = (0..<16).map { _ in
                let client = KafkaClient(servers[1])
                return Task { () -> Int in
                    var answered = 0
                    while await client.exchange(frame) != nil { answered += 1 }
                    return answered
                }
            }
            _ = try await stream.first(200)
            await servers[1].close()
            var answered = 0
            for producer in producers { answered += await producer.value }
            #expect(try await stream.offsets() == [0..<2 * answered])
        }
    }

    @Test("A node that stays cut off closes its port, and opens it before it is ready")
    func longOutage() async throws {
        try await withTestCluster(of: 3) { cluster in
            let nodes = try cluster.names.map { try cluster[$0] }
            let streams = try await hostStreams(on: nodes)
            let tasks = zip(streams, nodes).map { streams, node in
                Task { try await KafkaServer(serving: streams, on: node, PortConfiguration(listen: "127.0.0.1:0")) }
            }
            let servers = [try await tasks[0].value, try await tasks[1].value, try await tasks[2].value]
            defer { Task { for server in servers { await server.close() } } }
            _ = try await streams[0].stream("a", of: Int.self)
            try await cluster.partition(["c"])
            while KafkaClient(servers[2]).isConnected { try await Task.sleep(for: .milliseconds(100)) }
            #expect(try await KafkaClient(servers[0]).produce(batch()) == "0")
            try await cluster.heal()
            while await nodes[2].report().notReady != nil { try await Task.sleep(for: .milliseconds(5)) }
            #expect(try await KafkaClient(servers[2]).produce(batch()) == "2")
        }
    }

    @Test("A topic is not created with a setting that is misspelled or would not take effect")
    func settings() async throws {
        try await withServers { servers, _ in
            let cases: [(String, String, ErrorCode)] = [
                ("retension.ms", "-1", .invalidConfig), ("message.timestamp.type", "Now", .invalidConfig),
                ("max.message.bytes", "99999999", .invalidConfig), ("min.insync.replicas", "3", .invalidConfig),
                ("message.timestamp.type", "CreateTime", .none), ("min.insync.replicas", "2", .none),
                ("segment.bytes", "1000000", .none), ("local.retention.ms", "-2", .none),
                ("local.retention.ms", "5", .invalidConfig),
            ]
            for (topic, (name, value, expected)) in cases.enumerated() {
                let fields: [Field] = [
                    .int32(1), .string("\(topic)"), .int32(1), .int16(1), .int32(0), .int32(1), .string(name),
                    .string(value), .int32(0),
                ]
                let code = try await KafkaClient(servers[0]).code(.createTopics, 0, fields, skipping: 7)
                #expect(code == expected, "\(name)")
            }
        }
    }

    @Test("A transaction with a refused batch commits only after a stored batch has replaced it")
    func refusedBatch() async throws {
        try await withServers { servers, stream throws in
            let producer = try await stream.streams.initialize("t", timeout: 60_000, known: nil)
            let client = KafkaClient(servers[0])
            let identity: [Field] = [.string("t"), .int64(producer.id), .int16(producer.epoch)]
            let whole = batch((21..<23, 16), (43..<51, producer.id), (51..<53, producer.epoch), (53..<57, 0))
            #expect(try await client.produce(whole, transaction: "t") == "invalidTxnState")
            _ = try await client.ask(.addPartitionsToTxn, 0, identity + Field.partition())
            #expect(try await client.produce(whole.dropLast() + [9], transaction: "t") == "corruptMessage")
            #expect(try await client.code(.endTxn, 0, identity + [.int8(1)], skipping: 4) == .invalidTxnState)
            #expect(try await KafkaClient(servers[1]).produce(whole, transaction: "t") == "0")
            for (committed, expected) in [(1, ErrorCode.none), (1, .none), (0, .invalidTxnState)] {
                #expect(try await client.code(.endTxn, 0, identity + [.int8(committed)], skipping: 4) == expected)
            }
            #expect(try await stream.all() == ["0 1", "1 2"])

            // The next transaction begins at another node, and a late commit arrives on the first connection.
            _ = try await KafkaClient(servers[1]).ask(.addPartitionsToTxn, 0, identity + Field.partition())
            #expect(await client.exchange(Field.frame(API.endTxn.rawValue, 0, identity + [.int8(1)])) == nil)
            #expect(try await stream.streams.transactionalProducer("t")?.open != nil)
        }
    }

    @Test("With a password, no request but the login is answered before it")
    func passwords() async throws {
        try await withServers(password: "secret") { servers, _ throws in
            #expect(await KafkaClient(servers[0]).exchange(Field.frame(3, 0, [.int32(0)])) == nil)
            #expect(
                try await KafkaClient(servers[0]).code(.saslHandshake, 1, [.string("GSSAPI")])
                    == .unsupportedSaslMechanism)
            for guess in ["default\0secre", "admin\0secret", "default\0secret"] {
                let client = KafkaClient(servers[0])
                let isRight = guess == "default\0secret"
                #expect(try await client.code(.saslHandshake, 1, [.string("PLAIN")]) == ErrorCode.none)
                #expect(
                    try await client.code(.saslAuthenticate, 1, [.bytes([0] + guess.utf8)])
                        == (isRight ? ErrorCode.none : .saslAuthenticationFailed))
                #expect(await (client.exchange(Field.frame(3, 0, [.int32(0)])) != nil) == isRight)
            }
        }
    }

    @Test("No damaged request ends a node, or makes the replicas differ", arguments: 0..<2 as Range<UInt64>)
    func fuzzing(seed: UInt64) async throws {
        let member: [Field] = [.string("g"), .int32(-1), .string("")]
        let producer: [Field] = [.string("t"), .int64(1), .int16(0)]
        let valid: [(API, Int, [Field])] = [
            (
                .fetch, 4,
                [.int32(-1), .int32(0), .int32(0), .int32(1000), .int8(0)] + Field.partition() + [
                    .int64(0), .int32(1000),
                ]
            ),
            (.listOffsets, 1, [.int32(-1)] + Field.partition() + [.int64(5)]),
            (.metadata, 4, [.int32(1), .string("a"), .int8(1)]),
            (.offsetCommit, 5, member + Field.partition() + [.int64(1), .string("")]),
            (.offsetFetch, 3, [.string("g")] + Field.partition()),
            (.findCoordinator, 1, [.string("g"), .int8(0)]), (.heartbeat, 0, member),
            (.leaveGroup, 0, [.string("g"), .string("m")]),
            (
                .joinGroup, 4,
                [
                    .string("j"), .int32(1000), .int32(1000), .string("m-0"), .string("c"), .int32(1), .string("r"),
                    .bytes([1]),
                ]
            ),
            (.syncGroup, 0, member + [.int32(1), .string("m"), .bytes([1])]),
            (.describeGroups, 3, [.int32(1), .string("g")]), (.listGroups, 0, []),
            (
                .createTopics, 1,
                [
                    .int32(1), .string("b"), .int32(2), .int16(1), .int32(0), .int32(1), .string("retention.ms"),
                    .string("9"), .int32(0), .int8(0),
                ]
            ),
            (.deleteTopics, 0, [.int32(1), .string("b"), .int32(0)]),
            (.deleteRecords, 0, Field.partition() + [.int64(1), .int32(0)]),
            (.deleteGroups, 0, [.int32(1), .string("g")]),
            (.describeConfigs, 1, [.int32(1), .int8(2), .string("a"), .int32(-1), .int8(1)]),
            (.alterConfigs, 0, [.int32(1), .int8(2), .string("a"), .int32(0), .int8(0)]),
            (.createPartitions, 0, [.int32(1), .string("b"), .int32(3), .int32(-1), .int32(0), .int8(0)]),
            (.offsetDelete, 0, [.string("g")] + Field.partition()), (.describeLogDirs, 0, Field.partition()),
            (
                .initProducerID, 3,
                [.int8(0), .int8(2), .int8(116), .int32(1000), .int64(-1), .int16(-1), .int8(1), .int8(0), .int8(0)]
            ),
            (.addPartitionsToTxn, 0, producer + Field.partition()), (.addOffsetsToTxn, 0, producer + [.string("g")]),
            (.endTxn, 0, producer + [.int8(1)]),
            (
                .txnOffsetCommit, 0,
                [.string("t"), .string("g"), .int64(1), .int16(0)] + Field.partition() + [.int64(1), .string("")]
            ),
            (.describeTransactions, 0, [0, 2, 2, 116, 0].map(Field.int8)),
            (.listTransactions, 0, [0, 1, 1, 0].map(Field.int8)),
            (
                .consumerGroupHeartbeat, 1,
                [0, 2, 104, 2, 109].map(Field.int8) + [.int32(0), .int16(0), .int32(1000)]
                    + [2, 2, 97, 0, 0, 1, 0].map(Field.int8)
            ),
            (.describeProducers, 0, [0, 2, 2, 97, 2].map(Field.int8) + [.int32(0), .int16(0)]),
            (
                .incrementalAlterConfigs, 0,
                [
                    .int32(1), .int8(2), .string("a"), .int32(1), .string("retention.bytes"), .int8(0), .string("9999"),
                    .int8(0),
                ]
            ),
        ]
        var random = SeededRandom(seed: seed)
        func damaged(_ intact: [UInt8]) -> [UInt8] {
            var bytes = intact
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let place = Int.random(in: bytes.indices, using: &random)
                let first = [0, 1, 127, 128, 255, 255].randomElement(using: &random) ?? 0
                let run = (place..<bytes.count).prefix([1, 1, 2, 4, 8].randomElement(using: &random) ?? 1)
                for index in run { bytes[index] = index == place ? UInt8(first) : first & 1 == 0 ? 0 : 255 }
            }
            return bytes
        }
        try await withServers { servers, stream in
            for round in 0..<60 {
                let produce: [Field] = [.string(nil), .int16(-1), .int32(0)] + Field.partition()
                // A member that joins beside another would wait for that member, so one is enough for each session timeout.
                let requests = valid.filter { $0.0 != .joinGroup || round % 20 == 0 }
                let frames =
                    requests.map { Field.frame($0.rawValue, $1, $2) }.map { round == 0 ? $0 : damaged($0) }
                    + (0..<10).map { _ in Field.frame(0, 3, produce + [.bytes(sealed(damaged(batch())))]) }
                for frame in frames {
                    let response = await KafkaClient(servers[round % 2]).exchange(frame, isLast: true)
                    #expect(round > 0 || response != nil)
                    try await stream.streams.expectInvariants()
                }
            }
            let kept = try await stream.offsets()[0]
            #expect(try await stream.append(1).offset == kept.upperBound)
            #expect(try await stream.first(1).count == 1)
        }
    }
}
