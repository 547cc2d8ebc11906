extension NodeStatus {
    /// Numbers of an actor. Each column is a gauge, and each row has the values of the gauge's labels.
    public struct GaugeTable: Sendable, Encodable {
        /// One gauge.
        public struct Column: Sendable, Encodable, Equatable {
            /// The name of the metric, such as `shop_stock`. The page shows a metric whose name ends in `_bytes` with a unit.
            public let name: String
            /// The heading on the live page.
            public let heading: String
            /// The sentence that describes the metric.
            public let help: String

            /// Creates a column.
            public init(_ name: String, heading: String, help: String) {
                self.name = name
                self.heading = heading
                self.help = help
            }
        }

        /// The values of the labels, and one number for each column.
        public struct Row: Sendable, Encodable {
            /// The values of the table's labels, in their order.
            public let labels: [String]
            /// The numbers of the table's columns, in their order.
            public let values: [Double]
        }

        /// The most rows of a table. Each row is a time series for each column.
        public static let rowsMax = 1000

        /// The title on the live page.
        public let title: String
        /// The names of the labels that tell the rows apart. The metrics also have the label `group`.
        public let labels: [String]
        /// The gauges.
        public let columns: [Column]
        /// The rows, in the order in which they were added.
        public private(set) var rows: [Row] = []

        /// Creates a table without rows. The names of labels and metrics must be valid in Prometheus.
        public init(_ title: String, labels: [String], columns: [Column]) {
            self.title = title
            self.labels = labels
            self.columns = columns
        }

        /// Adds a row. Ignores a row beyond ``rowsMax``, with a wrong number of labels or values, or with a value that is not finite.
        public mutating func add(_ labels: [String], values: [Double]) {
            guard rows.count < Self.rowsMax, labels.count == self.labels.count, values.count == columns.count,
                values.allSatisfy(\.isFinite)
            else { return }
            rows.append(Row(labels: labels, values: values))
        }
    }
}
