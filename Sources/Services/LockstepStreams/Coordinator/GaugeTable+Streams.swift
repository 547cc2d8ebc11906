import Lockstep

extension NodeStatus.GaugeTable {
    static let streams = NodeStatus.GaugeTable(
        "Streams", labels: ["stream"],
        columns: [
            Column("lockstep_stream_partitions", heading: "Partitions", help: "The partitions of a stream."),
            Column("lockstep_stream_records", heading: "Records", help: "The offsets that a stream keeps."),
            Column("lockstep_stream_bytes", heading: "Size", help: "The size of the batches that a stream keeps."),
            Column(
                "lockstep_stream_appended_records_total", heading: "Appended",
                help: "The records that were ever appended to a stream."),
        ])

    static let streamTotals = NodeStatus.GaugeTable(
        "All streams", labels: [],
        columns: [
            Column("lockstep_streams", heading: "Streams", help: "The streams, which Kafka calls topics."),
            Column(
                "lockstep_stream_moving_partitions", heading: "Partitions to move",
                help: "The partitions that have yet to move to another shard."),
            Column(
                "lockstep_stream_open_transactions", heading: "Open transactions",
                help: "The transactions that hold back the readers of committed records."),
            Column(
                "lockstep_stream_oldest_transaction_seconds", heading: "Oldest",
                help: "The age of the oldest of these transactions."),
        ])

    static let consumerGroups = NodeStatus.GaugeTable(
        "Consumer groups", labels: ["consumer", "stream"],
        columns: [
            Column("lockstep_consumer_members", heading: "Members", help: "The members of a consumer group."),
            Column(
                "lockstep_consumer_lag_records", heading: "Lag",
                help: "The kept records after the committed positions of a consumer group."),
        ])
}
