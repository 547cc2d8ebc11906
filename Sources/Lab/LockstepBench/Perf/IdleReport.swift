import LockstepConsole
import LockstepFleet

/// The resource usage of idle nodes.
struct IdleReport: PrintableReport {
    let groups: Int
    let seconds: Double
    private let members: [IdleFigures]

    init(groups: Int, seconds: Double, _ members: [IdleFigures]) {
        self.groups = groups
        self.seconds = seconds
        self.members = members
    }

    /// The highest processor usage of any node, in percent.
    var cpuPercent: Double { members.map(\.cpuPercent).max() ?? 0 }

    var json: JSONObject {
        [
            "members": members.count, "groups": groups,
            "seconds": seconds,
            "cpuPercentPerNode": cpuPercent,
            "residentMegabytesPerNode": megabytes(\.residentBytes),
            "ownMegabytesPerNode": megabytes(\.ownBytes),
            "cpuPercent": members.map { $0.cpuPercent },
        ]
    }

    var text: String {
        let nodes = members.count == 1 ? "One node" : "\(members.count.spelled.capitalizedFirst) nodes"
        let groups = groups == 1 ? "one group" : "\(groups.spelled) groups"
        return """
            \(nodes) with \(groups) rested for \(seconds.fixed(1)) s. The one that used the most:

            processor   \(cpuPercent.fixed(3)) %
            memory      \(megabytes(\.residentBytes).withThreeDigits) MB, \
            of which \(megabytes(\.ownBytes).withThreeDigits) MB are not mapped from files

            """
    }

    private func megabytes(_ bytes: (IdleFigures) -> UInt64) -> Double {
        Double(members.map(bytes).max() ?? 0) / 1e6
    }
}

extension IdleFigures {
    fileprivate var cpuPercent: Double {
        nanoseconds == 0 ? 0 : Double(processorNanoseconds) / Double(nanoseconds) * 100
    }
}
