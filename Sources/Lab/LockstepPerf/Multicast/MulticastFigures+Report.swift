import LockstepConsole
import LockstepProcessCluster

extension MulticastFigures {
    var report: GoalReport {
        let rows = [rateRow, ringRow, streamRow, latencyRow, wakeRow].compactMap { $0 }
        return GoalReport(heading, rows: rows + writeRows, fields: fields)
    }

    private var fields: [String: any Encodable] {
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
            "latencyNanoseconds": latency.json,
            "latencyMessages": latency.count,
            "roundMessagesPerSecond": roundRates,
            "roundBareRingMessagesPerSecond": bareRingMessagesPerSecond != nil
                ? roundRingRates : nil,
            "rdma": writeJSON,
        ]
    }

    private var heading: String {
        let members = setup.members == 1 ? "One member" : "\(setup.members.spelled.capitalizedFirst) members"
        let senders = setup.senders == setup.members ? "all send" : "\(setup.senders.spelled) of them send"
        let who = setup.members == 1 ? "One member" : "\(members), \(senders)"
        let order = setup.order == .total ? "in one order" : "in the order of each sender"
        let ring = "rings of \(setup.ringBytes.grouped) bytes" + setup.fabric.note
        return "\(who): messages of \(setup.size.grouped) bytes \(order), \(ring)."
    }

    private var rateRow: GoalReport.Table.Row {
        let processor = "\(cpuNanosecondsPerMessage.withThreeDigits) ns of processor time each"
        let figures = [Self.rate(messagesPerSecond), bytesPerSecond.asBytesPerSecond, processor]
        return ("multicast", figures.joined(separator: "   "))
    }

    private var ringRow: GoalReport.Table.Row? {
        guard let limit = bareRingMessagesPerSecond, let ratio = bareRingRatio else { return nil }
        let part = "of which the multicast reaches \((ratio * 100).withThreeDigits) %"
        return ("bare ring", "\(Self.rate(limit))   \(part)")
    }

    private var streamRow: GoalReport.Table.Row? {
        guard let limit = plainStreamBytesPerSecond, let ratio = plainStreamRatio else { return nil }
        let part = "shared by \(setup.members - 1), of which the multicast reaches \((ratio * 100).withThreeDigits) %"
        return ("one stream", "\(limit.asBytesPerSecond)   \(part)")
    }

    private var latencyRow: GoalReport.Table.Row { ("latency", latency.text) }

    private var wakeRow: GoalReport.Table.Row? { bareWake.map { ("bare wake", $0.briefText) } }

    private static func rate(_ value: Double) -> String { "\(value.withThreeDigits) messages/s" }
}
