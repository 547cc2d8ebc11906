import LockstepConsole
import LockstepProcessCluster

extension MulticastFigures {
    /// The cost of one message per peer, in units that do not depend on the machine's speed.
    struct WriteCost {
        var requests: Double
        var completions: Double

        fileprivate init(_ writes: WriteFigures, _ times: Double) {
            let share = 1 / max(1, times)
            requests = Double(writes.requests) * share
            completions = Double(writes.completions) * share
        }
    }

    private var peers: Double { Double(setup.members - 1) }

    /// The write cost of all members together at the full message rate; nil over other fabrics.
    var writeCost: WriteCost? {
        setup.fabric == .verbs ? WriteCost(sentWrites, Double(messages) * peers) : nil
    }

    /// The write cost of an awaited message, at its sender and at each other member.
    var awaitedWriteCost: (sender: WriteCost, other: WriteCost)? {
        guard setup.fabric == .verbs else { return nil }
        let times = Double(latency.count) * peers
        return (WriteCost(awaitedWrites.first, times), WriteCost(awaitedWrites.others, times * peers))
    }

    /// The write costs as rows of the text report.
    var writeRows: [GoalReport.Table.Row] {
        guard let cost = writeCost, let awaited = awaitedWriteCost else { return [] }
        let many =
            "\(cost.requests.fixed(3)) writes, \(cost.completions.fixed(4)) completions"
        let one =
            "\(awaited.sender.requests.fixed(2)) writes by its sender, \(awaited.other.requests.fixed(2)) by each other"
        return [("RDMA", "\(many) a message and peer"), ("RDMA, awaited", "\(one), a message and peer")]
    }

    /// The write costs as JSON.
    var writeJSON: JSONObject? {
        guard let cost = writeCost, let awaited = awaitedWriteCost else { return nil }
        return [
            "perMessageAndPeer": cost.json, "awaitedBySender": awaited.sender.json,
            "awaitedByOther": awaited.other.json,
        ]
    }
}

extension MulticastFigures.WriteCost {
    fileprivate var json: JSONObject { ["requests": requests, "completions": completions] }
}
