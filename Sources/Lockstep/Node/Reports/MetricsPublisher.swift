import CoreMetrics

/// Passes the gauges and counters of reports to the metrics system of the process.
struct MetricsPublisher {
    private var gauges: [[String]: Gauge] = [:]
    private var counters: [[String]: (counter: FloatingPointCounter, total: Double)] = [:]

    /// Records the values, and removes the gauges that have none any more, such as those of a former member.
    mutating func publish(_ families: [MetricFamily]) {
        var former = exchange(&gauges, with: [:])
        for family in families {
            for case (let index, .number(let value)?) in family.values.enumerated() {
                let dimensions = family.label.map { [($0.name, $0.values[index])] } ?? []
                let key = [family.name] + dimensions.map(\.1)
                if family.kind == .gauge {
                    gauges[key] = former.removeValue(forKey: key) ?? Gauge(label: family.name, dimensions: dimensions)
                    gauges[key]?.record(value)
                } else {
                    let (counter, total) =
                        counters[key] ?? (FloatingPointCounter(label: family.name, dimensions: dimensions), 0)
                    counter.increment(by: value < total ? value : value - total)
                    counters[key] = (counter, value)
                }
            }
        }
        for gauge in former.values { gauge.destroy() }
    }
}
