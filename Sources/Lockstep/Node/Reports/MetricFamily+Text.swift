// A node with 1,000 groups has 9,000 lines of metrics, so they are written into one buffer.

extension NodeReport {
    /// The metrics in the text format of Prometheus, as UTF-8.
    var prometheusText: [UInt8] {
        // A group has 7 lines and a histogram 20, of about 64 bytes each.
        var buffer = TextBuffer(capacity: 64 * (256 + 7 * groups.count + 20 * min(groups.count, Self.histogramsMax)))
        for family in metrics { family.write(to: &buffer) }
        return buffer.bytes
    }
}

extension MetricFamily {
    /// The ends of the buckets' labels.
    private static let bounds = (DurationHistogram.bounds.map(\.description) + ["+Inf"]).map { "le=\"\($0)\"} " }

    /// Writes the family, unless it has no value.
    fileprivate func write(to buffer: inout TextBuffer) {
        guard values.contains(where: { $0 != nil }) else { return }
        buffer.append("# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n")
        let (plain, bucket, sum, count) = (opening(""), opening("_bucket"), opening("_sum"), opening("_count"))
        let labelValues = label?.escapedValues
        for index in values.indices {
            let labelValue = labelValues?[index]
            switch values[index] {
            case .number(let number):
                buffer.beginLine(plain, labelValue)
                if let whole = Int(exactly: number) { buffer.append(whole) } else { buffer.append(number.description) }
                buffer.append(ascii: "\n")
            case .durations(let counts):
                let total = Self.write(counts, bucket, labelValue, to: &buffer)
                buffer.beginLine(sum, labelValue)
                buffer.append(counts.seconds.description)
                buffer.append(ascii: "\n")
                buffer.beginLine(count, labelValue)
                buffer.append(total)
                buffer.append(ascii: "\n")
            case nil: break
            }
        }
    }

    /// Returns the text of a line up to the value of its label.
    private func opening(_ suffix: String) -> String { name + suffix + (label.map { "{\($0.name)=\"" } ?? "") }

    /// Writes the lines of a histogram's buckets, and returns the number of its durations.
    private static func write(
        _ counts: DurationHistogram.Counts, _ opening: String, _ labelValue: String?, to buffer: inout TextBuffer
    ) -> Int {
        let start = buffer.count
        buffer.append(opening)
        buffer.append(labelValue ?? "")
        buffer.append(labelValue == nil ? "{" : "\",")
        let beginning = start..<buffer.count
        var total = 0
        for (bucket, bound) in bounds.enumerated() {
            total += counts.buckets[bucket]
            if bucket > 0 { buffer.append(repeating: beginning) }
            buffer.append(bound)
            buffer.append(total)
            buffer.append(ascii: "\n")
        }
        return total
    }
}

extension TextBuffer {
    /// Writes a line up to its number.
    fileprivate mutating func beginLine(_ opening: String, _ labelValue: String?) {
        append(opening)
        guard let labelValue else { return append(ascii: " ") }
        append(labelValue)
        append("\"} ")
    }
}
