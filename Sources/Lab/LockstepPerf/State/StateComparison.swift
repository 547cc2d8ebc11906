import LockstepConsole
import LockstepProcessCluster

/// The figures of `lockstep-perf state` for both collections.
struct StateComparison {
    let accounts: Int
    let dictionary: StateMeasurement.Figures
    let map: StateMeasurement.Figures

    private typealias Row = (title: String, key: String, value: KeyPath<StateMeasurement.Figures, UInt64>)

    private var rows: [Row] {
        [
            ("longest call, audits only", "auditNanoseconds", \.audit),
            ("longest call, snapshot", "snapshotNanoseconds", \.snapshot),
            ("longest call, status --hash", "statusNanoseconds", \.status),
            ("longest call, join", "joinNanoseconds", \.join), ("restart of all", "restartNanoseconds", \.restart),
            ("a million lookups", "lookupsNanoseconds", \.lookups), ("a million writes", "writesNanoseconds", \.writes),
            ("memory at rest", "restBytes", \.restBytes), ("memory at its peak", "peakBytes", \.peakBytes),
            ("whole snapshot", "snapshotBytes", \.wholeBytes),
            ("snapshot after 1 % changed", "nextSnapshotBytes", \.nextBytes),
        ]
    }

    private var goals: [Goal] {
        let longest = max(map.audit, map.snapshot, map.status, map.join)
        return [
            Goal("longest call / Dictionary's through a snapshot", longest, to: dictionary.snapshot, atMost: 0.01),
            Goal("memory at rest / Dictionary's", map.restBytes, to: dictionary.restBytes, atMost: 1),
            Goal("peak memory / Dictionary's at rest", map.peakBytes, to: dictionary.restBytes, atMost: 1.4),
            Goal("restart / Dictionary's", map.restart, to: dictionary.restart, atMost: 0.5),
            Goal("lookup / Dictionary's", map.lookups, to: dictionary.lookups, atMost: 2),
            Goal("write / Dictionary's", map.writes, to: dictionary.writes, atMost: 4),
            Goal("snapshot after 1 % changed / whole snapshot", map.nextBytes, to: map.wholeBytes, atMost: 0.05),
        ]
    }

    var report: GoalReport {
        func columns(_ cells: [String]) -> String { cells.map { $0.leftPadded(to: 15) }.joined() }
        func values(of figures: StateMeasurement.Figures) -> [String: UInt64] {
            Dictionary(uniqueKeysWithValues: rows.map { ($0.key, figures[keyPath: $0.value]) })
        }
        var table: [GoalReport.Table.Row] = [("", columns(["Dictionary", "ReplicatedMap"]))]
        for row in rows {
            let cells = [dictionary[keyPath: row.value], map[keyPath: row.value]].map { value in
                row.key.hasSuffix("Bytes") ? "\((Double(value) / 1_048_576).fixed(1)) MiB" : value.asNanoseconds
            }
            table.append((row.title, columns(cells)))
        }
        var report = GoalReport(
            "A durable bank with \(accounts.grouped) accounts, on three members.", rows: table,
            fields: ["accounts": accounts, "dictionary": values(of: dictionary), "map": values(of: map)])
        report.goals = goals
        return report
    }
}
