import LockstepConsole

/// The faults of `lockstep-lab soak --hosts`, and how its clusters came back from them.
struct HostRecoveries {
    var faults: [HostFault] = []
    /// The time from the end of each wave with an outage to the first answer, in nanoseconds.
    var firstAnswers: [UInt64] = []
    /// The longest time from the end of a wave until every member and client had an answer, in nanoseconds.
    var allAnswered: UInt64 = 0
    /// The greatest growth of any process; nil if no process lived long enough to tell.
    var growth: Footprint?
    /// True if a cluster did not come back.
    var isStuck = false

    /// The goal for the time to the first answer, in seconds. A missed goal is no violation.
    private static let bound = 1.5

    /// The median and the worst time to the first answer, in seconds; empty if there was no outage.
    private var goals: [(name: String, value: Double)] {
        let times = firstAnswers.sorted().map { Double($0) / 1e9 }
        guard let worst = times.last else { return [] }
        return [("median time to the first answer", times[times.count / 2]), ("worst time to the first answer", worst)]
    }

    private var allAnsweredSeconds: Double { Double(allAnswered) / 1e9 }

    var rows: [(title: String, value: String)] {
        var rows = HostFault.allCases.map { kind in (kind.rawValue, faults.count { $0 == kind }.grouped) }
        rows += goals.map { ($0.name, "\($0.value.fixed(2)) s") }
        rows.append(("worst time until all had one", "\(allAnsweredSeconds.fixed(2)) s"))
        return rows
    }

    var notes: [String] {
        var notes: [String] = []
        if let growth { notes.append("No process grew by more than \(growth.text).") }
        if goals.contains(where: { $0.value >= Self.bound }) {
            notes.append("The goal of a first answer within \(Self.bound) s was missed.")
        }
        return notes
    }

    var jsonMembers: [(String, any Encodable)] {
        let goals: [JSONObject] = goals.map { name, value in
            ["name": name, "value": value, "bound": Self.bound, "met": value < Self.bound]
        }
        let growth: JSONObject? = growth.map { growth in
            ["descriptors": growth.descriptors, "mappings": growth.mappings, "mebibytes": growth.mebibytes]
        }
        return [("allAnsweredSeconds", allAnsweredSeconds), ("growth", growth), ("goals", goals), ("stuck", isStuck)]
    }
}
