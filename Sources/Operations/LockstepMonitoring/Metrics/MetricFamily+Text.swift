import Lockstep

extension NodeReport {
    /// The metrics in the text format of Prometheus.
    var prometheusText: String {
        var text = ""
        for family in metrics { family.write(to: &text) }
        return text
    }
}

extension MetricFamily {
    private static let bounds = DurationCounts.bounds.map(\.description) + ["+Inf"]

    /// Writes the family, unless it has no value.
    fileprivate func write(to text: inout String) {
        guard values.contains(where: { $0 != nil }) else { return }
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
        for case (let index, let value?) in values.enumerated() {
            let pair = label.map { _ in
                dimensions(at: index).map { "\($0)=\"\(Self.escaped($1))\"" }.joined(separator: ",")
            }
            let labels = pair.map { "{\($0)}" } ?? ""
            switch value {
            case .number(let number):
                text += "\(name)\(labels) \(Int(exactly: number)?.description ?? number.description)\n"
            case .durations(let counts):
                let opening = "\(name)_bucket{\(pair.map { "\($0)," } ?? "")"
                var total = 0
                for (bucket, bound) in Self.bounds.enumerated() {
                    total += counts.buckets[bucket]
                    text += "\(opening)le=\"\(bound)\"} \(total)\n"
                }
                text += "\(name)_sum\(labels) \(counts.seconds)\n\(name)_count\(labels) \(total)\n"
            }
        }
    }

    /// Returns a label's value as it stands between quotation marks.
    private static func escaped(_ value: String) -> String {
        value.unicodeScalars.reduce(into: "") { text, scalar in
            switch scalar {
            case "\"", "\\": text += "\\\(scalar)"
            case "\n": text += "\\n"
            default: text.unicodeScalars.append(scalar)
            }
        }
    }
}
