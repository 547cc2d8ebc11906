import Lockstep

extension NodeStatus.GaugeTable {
    static let streams = NodeStatus.GaugeTable(
        "Streams", labels: ["stream"],
        columns: [
            Column("lockstep_stream_partitions", heading: "Partitions", help: "The partitions of a stream."),
            Column("lockstep_stream_records", heading: "Records", help: "The records that a stream keeps."),
            Column("lockstep_stream_bytes", heading: "Size", help: "The size of the batches that a stream keeps."),
            Column(
                "lockstep_stream_appended_records_total", heading: "Appended",
                help: "The records that were ever appended to a stream."),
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
