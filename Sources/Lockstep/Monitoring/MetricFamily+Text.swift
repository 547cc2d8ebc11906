// A node with 1,000 groups has 27,000 lines of metrics, so no line makes a string of its own.

extension NodeReport {
    /// The metrics in the text format of Prometheus, as UTF-8.
    var prometheusText: [UInt8] {
        // A group has 27 lines of about 60 bytes and its name.
        var buffer = TextBuffer(capacity: groups.reduce(1 << 14) { $0 + 27 * (64 + $1.name.utf8.count) })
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
        for index in values.indices {
            switch values[index] {
            case .number(let number):
                beginLine(of: index, in: &buffer)
                if let whole = Int(exactly: number) { buffer.append(whole) } else { buffer.append(number.description) }
                buffer.append(ascii: "\n")
            case .durations(let counts): write(counts, of: index, to: &buffer)
            case nil: break
            }
        }
    }

    private func write(_ counts: DurationHistogram.Counts, of index: Int, to buffer: inout TextBuffer) {
        let start = buffer.count
        writeName(of: index, suffix: "_bucket", to: &buffer)
        buffer.append(ascii: label == nil ? "{" : ",")
        let opening = start..<buffer.count
        var total = 0
        for (bucket, bound) in Self.bounds.enumerated() {
            total += counts.buckets[bucket]
            if bucket > 0 { buffer.append(repeating: opening) }
            buffer.append(bound)
            buffer.append(total)
            buffer.append(ascii: "\n")
        }
        beginLine(of: index, suffix: "_sum", in: &buffer)
        buffer.append(counts.seconds.description)
        buffer.append(ascii: "\n")
        beginLine(of: index, suffix: "_count", in: &buffer)
        buffer.append(total)
        buffer.append(ascii: "\n")
    }

    /// Writes a line up to its value.
    private func beginLine(of index: Int, suffix: String = "", in buffer: inout TextBuffer) {
        writeName(of: index, suffix: suffix, to: &buffer)
        if label != nil { buffer.append(ascii: "}") }
        buffer.append(ascii: " ")
    }

    /// Writes the name and the label, and leaves the braces open.
    private func writeName(of index: Int, suffix: String, to buffer: inout TextBuffer) {
        buffer.append(name)
        buffer.append(suffix)
        guard let label else { return }
        buffer.append(ascii: "{")
        buffer.append(label.name)
        buffer.append("=\"")
        buffer.append(label.escapedValues[index])
        buffer.append(ascii: "\"")
    }
}
