import LockstepConsole
import LockstepFleet

extension MulticastReport {
    /// All measurements as one JSON object.
    var json: JSONObject {
        [
            "members": setup.members,
            "senders": setup.senders,
            "size": setup.size,
            "groups": setup.groups,
            "order": setup.order.rawValue,
            "ringBytes": setup.ringBytes,
            "pollers": setup.pollers,
            "seconds": setup.seconds,
            "messages": messages,
            "messagesPerSecond": messagesPerSecond,
            "bytesPerSecond": bytesPerSecond,
            "cpuNanosecondsPerMessage": cpuNanosecondsPerMessage,
            "bareRingMessagesPerSecond": bareRingMessagesPerSecond,
            "bareRingRatio": bareRingRatio,
            "fabric": setup.fabric.rawValue,
            "plainStreamBytesPerSecond": plainStreamBytesPerSecond,
            "plainStreamRatio": plainStreamRatio,
            "bareWakeNanoseconds": bareWake.map { $0.p50 },
            "latencyNanoseconds": Self.json(latency),
            "latencyMessages": latency.count,
            "roundMessagesPerSecond": roundRates,
            "roundBareRingMessagesPerSecond": bareRingMessagesPerSecond != nil
                ? roundRingRates : nil,
            "rdma": writeJSON,
            "debugBuild": Self.isDebugBuild,
        ]
    }

    static func json(_ times: Percentiles) -> JSONObject {
        [
            "p50": times.p50, "p99": times.p99, "p999": times.p999,
            "max": times.max,
        ]
    }

    /// The report as a readable table.
    var text: String {
        Self.table(heading, [rateRow, ringRow, streamRow, latencyRow, wakeRow].compactMap { $0 } + writeRows)
    }

    /// A heading and rows below it.
    static func table(_ heading: String, _ rows: [(name: String, figures: String)]) -> String {
        let width = rows.map(\.name.count).max() ?? 0
        let lines = rows.map { "\($0.name.rightPadded(to: width))   \($0.figures)\n" }
        return "\(heading)\n\n\(lines.joined())" + (isDebugBuild ? "\n\(debugNote)\n" : "")
    }

    private var heading: String {
        let members = setup.members == 1 ? "One member" : "\(setup.members.spelled.capitalizedFirst) members"
        let senders = setup.senders == setup.members ? "all send" : "\(setup.senders.spelled) of them send"
        let who = setup.members == 1 ? "One member" : "\(members), \(senders)"
        let order = setup.order == .total ? "in one order" : "in the order of each sender"
        let ring = "rings of \(setup.ringBytes.grouped) bytes" + setup.fabric.note
        return "\(who): messages of \(setup.size.grouped) bytes \(order), \(ring)."
    }

    private var rateRow: (name: String, figures: String) {
        let processor = "\(cpuNanosecondsPerMessage.withThreeDigits) ns of processor time each"
        let figures = [Self.rate(messagesPerSecond), bytesPerSecond.asBytesPerSecond, processor]
        return ("multicast", figures.joined(separator: "   "))
    }

    private var ringRow: (name: String, figures: String)? {
        guard let limit = bareRingMessagesPerSecond, let ratio = bareRingRatio else { return nil }
        let part = "of which the multicast reaches \((ratio * 100).withThreeDigits) %"
        return ("bare ring", "\(Self.rate(limit))   \(part)")
    }

    private var streamRow: (name: String, figures: String)? {
        guard let limit = plainStreamBytesPerSecond, let ratio = plainStreamRatio else { return nil }
        let part = "shared by \(setup.members - 1), of which the multicast reaches \((ratio * 100).withThreeDigits) %"
        return ("one stream", "\(limit.asBytesPerSecond)   \(part)")
    }

    private var latencyRow: (name: String, figures: String) {
        ("latency", Self.row(latency))
    }

    /// Times in a row of the table.
    static func row(_ times: Percentiles) -> String {
        [
            "p50 \(times.p50.asNanoseconds)", "p99 \(times.p99.asNanoseconds)",
            "p99.9 \(times.p999.asNanoseconds)", "max \(times.max.asNanoseconds)",
        ].joined(separator: "   ")
    }

    private var wakeRow: (name: String, figures: String)? {
        bareWake.map { ("bare wake", "p50 \($0.p50.asNanoseconds)   p99 \($0.p99.asNanoseconds)") }
    }

    private static func rate(_ value: Double) -> String { "\(value.withThreeDigits) messages/s" }

    private static let debugNote = "This is a debug build, which is much slower: build with -c release to measure."
}

extension Double {
    /// This many bytes a second with three digits and the unit that fits.
    var asBytesPerSecond: String {
        let units: [(size: Double, name: String)] = [(1e9, "GB/s"), (1e6, "MB/s"), (1e3, "kB/s")]
        for unit in units where self >= 0.9995 * unit.size {
            return "\((self / unit.size).withThreeDigits) \(unit.name)"
        }
        return "\(withThreeDigits) B/s"
    }
}
