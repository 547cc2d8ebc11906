/// The formats in which Kafka's consumers tell each other their subscriptions and assignments. Swift's consumers use them too, so
/// that both kinds can share a group.
///
/// This type writes version 0. Later versions only add fields at the end, so it reads all versions.
package enum ConsumerProtocol {
    package typealias TopicPartitions = (topic: String, partitions: [Int])

    /// The kind of the members that use these formats.
    static let protocolType = "consumer"

    /// Returns a `ConsumerProtocolSubscription`.
    package static func subscription(to topics: [String]) -> [UInt8] {
        var output = ByteWriter()
        output.int16(0)  // version
        output.array(topics) { $0.string($1) }
        output.bytes([])  // user_data
        return output.written
    }

    /// Returns the topics of a `ConsumerProtocolSubscription`.
    static func topics(in subscription: [UInt8]) throws -> [String] {
        var input = ByteReader(subscription[...])
        try input.skip(Int16.self, "version")
        return try input.array { try $0.string() }
    }

    /// Returns a `ConsumerProtocolAssignment`.
    package static func assignment(of assignedPartitions: [TopicPartitions]) -> [UInt8] {
        var output = ByteWriter()
        output.int16(0)  // version
        output.array(assignedPartitions) { output, entry in
            output.string(entry.topic)
            output.array(entry.partitions) { $0.int32($1) }
        }
        output.bytes([])  // user_data
        return output.written
    }

    /// Returns the partitions of a `ConsumerProtocolAssignment`.
    static func assignedPartitions(in assignment: [UInt8]) throws -> [TopicPartitions] {
        var input = ByteReader(assignment[...])
        try input.skip(Int16.self, "version")
        return try input.array { input in
            let topic = try input.string()
            let partitions = try input.array { try $0.int32() }
            return (topic, partitions)
        }
    }
}
