import CoreMetrics
import Lockstep

extension Node {
    /// Passes the metrics of `/metrics` to the backend of swift-metrics, until the task is cancelled or the node leaves.
    ///
    /// The node needs no monitoring port for this. The counters of calls reach the backend without this method, too.
    ///
    /// - Parameter interval: The time between two readings. Less than 200 milliseconds counts as 200 milliseconds.
    public func publishMetrics(every interval: Duration = .seconds(10)) async {
        var publisher = MetricsPublisher()
        while !Task.isCancelled, case let report = await report(), !report.isLeaving {
            publisher.publish(report.polledMetrics)
            // A sleep fails only if the task is cancelled, which ends the loop.
            try? await sleep(for: max(interval, .milliseconds(200)))
        }
        publisher.publish([])
    }
}

/// Passes the gauges and counters of reports to the metrics system of the process.
private struct MetricsPublisher {
    private var gauges: [[String]: Gauge] = [:]
    private var counters: [[String]: (counter: FloatingPointCounter, total: Double)] = [:]

    /// Records the values, and removes the gauges that have none any more, such as those of a former member.
    mutating func publish(_ families: [MetricFamily]) {
        var former = exchange(&gauges, with: [:])
        for family in families {
            for case (let index, .number(let value)?) in family.values.enumerated() {
                let dimensions = family.dimensions(at: index)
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
