import LockstepConsole
import LockstepFleet

/// The figures of `lockstep-lab perf durable`. Rates are updates a second, and times are nanoseconds.
struct DurableReport: PrintableReport {
    var rate: UInt64 = 0
    var memoryRate: UInt64 = 0
    var p50: UInt64 = 0
    var p99: UInt64 = 0
    /// The median synced write of 4 KB, while three processes write.
    var write: UInt64 = 0
    var missed: UInt64 = 0
    /// The entries that the returning member was sent.
    var transferred: UInt64 = 0
    /// The time from the returning member's `Node.join` to its first answer.
    var catchUp: UInt64 = 0
    var replayRate: UInt64 = 0
    /// The size of the largest property, and the time of Swift's copy of it.
    var (megabytes, copy): (UInt64, UInt64) = (0, 0)
    /// The longest update of the median round.
    var (duringSnapshot, withoutSnapshot): (UInt64, UInt64) = (0, 0)
    /// The longest update of all rounds.
    var duringAnySnapshot: UInt64 = 0
    var peers: [PeerCluster.Figures] = []

    private var toMemory: Double { ratio(rate, memoryRate) }
    private var toWrite: Double { ratio(p50, write) }
    private var toCopy: Double { ratio(duringSnapshot, copy) }

    var goals: [Goal] {
        [
            Goal("rate / in memory", rate, to: memoryRate, atLeast: 0.33),
            Goal("p50 / a synced write", p50, to: write, atMost: 2.5),
            Goal("seconds from the join to the first answer", catchUp, to: 1_000_000_000, atMost: 1),
            Goal("millions of updates replayed in a second", replayRate, to: 1_000_000, atLeast: 2),
            Goal("longest update during a snapshot / Swift's copy", duringSnapshot, to: copy, atMost: 1),
        ]
    }

    private func ratio(_ one: UInt64, _ other: UInt64) -> Double { Double(one) / Double(max(1, other)) }

    var text: String {
        var lines = [
            "Three members on one disk, updates of \(DurableStep.payload.count) bytes.", "", "Pipelined",
            row("durable", "\(rate.grouped)/s"), row("in memory", "\(memoryRate.grouped)/s"),
        ]
        lines += peers.map { row($0.name, "\($0.rate.grouped)/s") }
        lines.append(row("durable / in memory", toMemory.fixed(2)))
        lines += [
            "", "One at a time, p50", row("durable", p50.asNanoseconds, "p99 \(p99.asNanoseconds)"),
            row("synced write of 4 KB", write.asNanoseconds, "three processes at once"),
        ]
        lines += peers.map { row($0.name, $0.p50.asNanoseconds, "\(ratio($0.p50, write).fixed(1)) writes") }
        lines += [
            row("durable / write", toWrite.fixed(2)),
            "", "A member that missed \(missed.grouped) updates", row("entries sent to it", transferred.grouped),
            row("join to first answer", catchUp.asNanoseconds),
            row("replay", "\(replayRate.grouped)/s"),
            "", "The longest update, with a property of \(megabytes) MiB",
            row("during a snapshot", duringSnapshot.asNanoseconds, "worst round \(duringAnySnapshot.asNanoseconds)"),
            row("without one", withoutSnapshot.asNanoseconds), row("Swift's copy", copy.asNanoseconds),
            row("snapshot / copy", toCopy.fixed(2)),
        ]
        return (lines + [""] + goals.map(\.text)).map { $0 + "\n" }.joined()
    }

    private func row(_ name: String, _ value: String, _ remark: String? = nil) -> String {
        "  \(name.rightPadded(to: 22))\(value.leftPadded(to: 13))\(remark.map { "   \($0)" } ?? "")"
    }

    var json: JSONObject {
        let peers = peers.map { peer in
            [
                "name": peer.name, "updatesPerSecond": peer.rate, "p50Nanoseconds": peer.p50,
            ] as JSONObject
        }
        return [
            "updatesPerSecond": rate, "inMemoryPerSecond": memoryRate,
            "ratioToMemory": toMemory,
            "p50Nanoseconds": p50, "p99Nanoseconds": p99, "writeNanoseconds": write,
            "ratioToWrite": toWrite, "missed": missed,
            "transferred": transferred, "catchUpNanoseconds": catchUp,
            "replayedPerSecond": replayRate, "propertyBytes": megabytes << 20,
            "duringSnapshotNanoseconds": duringSnapshot,
            "duringAnySnapshotNanoseconds": duringAnySnapshot,
            "withoutSnapshotNanoseconds": withoutSnapshot, "copyNanoseconds": copy,
            "ratioToCopy": toCopy, "peers": peers,
        ]
    }
}
