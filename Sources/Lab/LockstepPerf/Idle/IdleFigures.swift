import LockstepConsole
import LockstepProcessCluster

/// The resource usage of an idle member.
struct IdleFigures: Codable, Equatable {
    var nanoseconds: UInt64 = 0
    var processorNanoseconds: UInt64 = 0
    var residentBytes: UInt64 = 0
    /// The resident bytes that are not mapped from files.
    var ownBytes: UInt64 = 0

    fileprivate var cpuPercent: Double {
        nanoseconds == 0 ? 0 : Double(processorNanoseconds) / Double(nanoseconds) * 100
    }
}

extension IdleFigures {
    /// Returns a report of the highest use of any member.
    static func report(of members: [IdleFigures], groups: Int, seconds: Double) -> GoalReport {
        let cpuPercent = members.map(\.cpuPercent).max() ?? 0
        let residentMegabytes = Double(members.map(\.residentBytes).max() ?? 0) / 1e6
        let ownMegabytes = Double(members.map(\.ownBytes).max() ?? 0) / 1e6
        let nodes = members.count == 1 ? "One node" : "\(members.count.spelled.capitalizedFirst) nodes"
        let hosted = groups == 1 ? "one group" : "\(groups.spelled) groups"
        let own = "of which \(ownMegabytes.withThreeDigits) MB are not mapped from files"
        return GoalReport(
            "\(nodes) with \(hosted) rested for \(seconds.fixed(1)) s. The one that used the most:",
            rows: [
                ("processor", "\(cpuPercent.fixed(3)) %"),
                ("memory", "\(residentMegabytes.withThreeDigits) MB, \(own)"),
            ],
            fields: [
                "members": members.count,
                "groups": groups,
                "seconds": seconds,
                "cpuPercentPerNode": cpuPercent,
                "residentMegabytesPerNode": residentMegabytes,
                "ownMegabytesPerNode": ownMegabytes,
                "cpuPercent": members.map(\.cpuPercent),
            ])
    }
}
