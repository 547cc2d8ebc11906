import LockstepConsole
import LockstepFleet

/// The results of measuring a coordination primitive.
struct CoordinationReport: PrintableReport {
    let primitive: Primitive
    private let caller: CallerPlace
    private let asService: Bool
    private let clients: Int
    private let trials: [[CoordinationFigures]]

    /// Takes the figures of all members in each trial.
    init(
        _ primitive: Primitive, from caller: CallerPlace = .poller, asService: Bool = false, clients: Int = 0,
        _ trials: [[CoordinationFigures]]
    ) {
        self.primitive = primitive
        self.caller = caller
        self.clients = clients
        self.trials = trials
        self.asService = asService
    }

    /// The figures of the first member in the first trial, which measures alone.
    private var first: CoordinationFigures { trials.first?.first { $0.rank == 0 } ?? CoordinationFigures() }

    /// Turns of all members together.
    var turnsPerSecond: Double {
        let figures = trials.flatMap { $0 }
        let seconds = Double(figures.map(\.nanoseconds).max() ?? 0) / 1e9 * Double(trials.count)
        return seconds > 0 ? Double(figures.reduce(0) { $0 + $1.turns }) / seconds : 0
    }

    /// The time from the death of a leader to the next one's turn, in each trial.
    var failovers: [UInt64] {
        trials.compactMap { figures in
            let killed = figures.map(\.killed).max() ?? 0
            let elected = figures.map(\.elected).filter { $0 > 0 }.min()
            return elected.map { $0 - min(killed, $0) }
        }
    }

    private var peers: String { "etcd and ZooKeeper were not measured." }
}

extension CoordinationReport {
    /// All measurements as one JSON object.
    var json: JSONObject {
        [
            "primitive": primitive.rawValue, "caller": caller.rawValue, "asService": asService, "figures": figures,
            "debugBuild": MulticastReport.isDebugBuild,
        ]
    }

    private var figures: JSONObject {
        switch primitive {
        case .lock:
            [
                "acquireNanoseconds": MulticastReport.json(first.turn),
                "acquireReleaseNanoseconds": MulticastReport.json(first.wholeTurn),
                "crowdedAcquireNanoseconds": first.crowded.count > 0 ? MulticastReport.json(first.crowded) : nil,
                "clients": clients,
            ]
        case .handover: ["handoversPerSecond": turnsPerSecond]
        case .barrier: ["barrierNanoseconds": MulticastReport.json(first.turn)]
        case .election:
            [
                "resignNanoseconds": 1e9 / max(1, turnsPerSecond),
                "killNanoseconds": failovers,
            ]
        }
    }

    /// The report as a readable table.
    var text: String {
        let rows: [(String, String)] =
            switch primitive {
            case .lock:
                [
                    ("acquire", MulticastReport.row(first.turn)),
                    ("and release", MulticastReport.row(first.wholeTurn)),
                    ("among 10,000", first.crowded.count > 0 ? MulticastReport.row(first.crowded) : "not measured"),
                ]
            case .handover:
                [("handovers", "\(turnsPerSecond.withThreeDigits) a second")]
            case .barrier:
                [("barrier", MulticastReport.row(first.turn))]
            case .election:
                [
                    ("resigned", "\(UInt64(1e9 / max(1, turnsPerSecond)).asNanoseconds) to the next"),
                    ("killed", failovers.map(\.asNanoseconds).joined(separator: ", ") + " to the next"),
                ]
            }
        return MulticastReport.table(heading, rows) + "\n\(peers)\n"
    }

    private var callers: String { asService ? "durably and through clients by TCP" : caller.note }

    private var heading: String {
        switch primitive {
        case .lock:
            """
            One of the members takes uncontended locks, \(callers); then \(clients.grouped) clients hold \
            10,000 others.
            """
        case .handover: "All members want one lock, \(callers)."
        case .barrier: "All members meet, \(callers)."
        case .election: "All members want one office, \(callers), and then its holder kills itself."
        }
    }
}
