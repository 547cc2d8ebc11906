import LockstepStreams

/// One request with its response, which a method of ``Session`` reads and writes in place.
///
/// Those methods call each field by its name in [Kafka's protocol](https://kafka.apache.org/protocol). They stop reading a request
/// after the last field that they need.
final class Request {
    /// The position of the field `message_size` in a response, which counts the bytes after that field.
    private static let messageSize = 0..<4

    /// Nil if the server does not know the request.
    let api: API?
    let version: Int
    /// The name that the client has given itself.
    let clientID: String
    /// The part of the request that has not been read.
    var input: ByteReader
    /// The response so far.
    var output = ByteWriter()

    /// Reads the header of a request, and writes the header of the response.
    init(_ frame: [UInt8]) throws {
        input = ByteReader(frame[...])
        let apiKey = try input.int16()
        api = API(rawValue: apiKey)
        version = try input.int16()
        let correlationID = try input.int32()
        clientID = try input.string()

        output.int32(0)  // message_size, which `response` sets
        output.int32(correlationID)
    }

    var isSupported: Bool { api?.versions.contains(version) == true }

    /// The whole response; no bytes after ``discardResponse()``.
    var response: [UInt8] {
        guard !output.written.isEmpty else { return [] }
        output.written.overwrite(Self.messageSize, with: output.written.count - Self.messageSize.upperBound)
        return output.written
    }

    /// Drops the response, for a client that expects none.
    func discardResponse() { output.written = [] }

    /// Writes the field `throttle_time_ms`, if the response has that field from a version on. The server never throttles a client.
    func writeThrottleTime(since firstVersion: Int = 0) {
        if version >= firstVersion { output.int32(0) }
    }

    /// Reads the usual list of topics, each with a list of partitions. Throws if a partition occurs twice.
    ///
    /// - Parameter item: Reads the fields of a partition that follow its index.
    func readTopics<Item>(_ item: (inout ByteReader, PartitionName) throws -> Item) throws -> Topics<Item> {
        var seen = Set<PartitionName>()
        return try input.array { input in
            let name = try input.string()
            let partitions = try input.array { input in
                let partitionIndex = try input.int32()
                let partition = PartitionName(name, partitionIndex)
                guard seen.insert(partition).inserted else { throw ByteReader.Malformed() }
                return (index: partitionIndex, item: try item(&input, partition))
            }
            return (name, partitions)
        }
    }

    /// Writes the topics and partitions of a request, each partition with the next of some results.
    ///
    /// - Parameter write: Writes the fields of a partition that follow its index.
    func writeTopics<Item, Result>(
        _ topics: Topics<Item>, _ results: some Sequence<Result>, _ write: (inout ByteWriter, Result) -> Void
    ) {
        var results = results.makeIterator()
        output.array(topics) { output, topic in
            output.string(topic.name)
            output.array(topic.partitions) { output, partition in
                output.int32(partition.index)
                if let result = results.next() { write(&output, result) }
            }
        }
    }
}

/// The topics of a request, with an item for each of their partitions.
typealias Topics<Item> = [(name: String, partitions: [(index: Int, item: Item)])]

/// Returns the items of all partitions, in their order.
func items<Item>(of topics: Topics<Item>) -> [Item] { topics.flatMap { $0.partitions.map(\.item) } }
