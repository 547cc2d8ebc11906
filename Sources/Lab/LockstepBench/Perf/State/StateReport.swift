import LockstepConsole

/// The figures of `lockstep-lab perf state`.
struct StateReport: PrintableReport {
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

    var goals: [Goal] {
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

    var text: String {
        func line(_ title: String, _ cells: [String]) -> String {
            "  " + title.rightPadded(to: 30) + cells.map { $0.leftPadded(to: 15) }.joined()
        }
        let table = rows.map { title, key, value in
            let values = [dictionary, map].map { $0[keyPath: value] }
            return line(
                title,
                values.map { key.hasSuffix("Bytes") ? "\((Double($0) / 1_048_576).fixed(1)) MiB" : $0.asNanoseconds })
        }
        let head = [
            "A durable bank with \(accounts.grouped) accounts, on three members.", "",
            line("", ["Dictionary", "ReplicatedMap"]),
        ]
        return (head + table + [""] + goals.map(\.text)).map { $0 + "\n" }.joined()
    }

    var json: JSONObject {
        func values(of figures: StateMeasurement.Figures) -> [String: UInt64] {
            Dictionary(uniqueKeysWithValues: rows.map { ($0.key, figures[keyPath: $0.value]) })
        }
        return [
            "accounts": accounts, "dictionary": values(of: dictionary), "map": values(of: map),
            "goals": goals.map(\.json),
        ]
    }
}
