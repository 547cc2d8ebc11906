import LockstepConsole
import LockstepFleet

/// The results of all clusters of `lockstep-lab soak --hosts`.
final class HostSoakReport {
    struct Setup {
        var hosts: Int
        var kinds = HostFault.allCases
        /// The members' `failureTimeout`, in milliseconds.
        var failureTimeout = Self.defaultFailureTimeout

        static let defaultFailureTimeout = 100
    }

    let setup: Setup
    /// The seed of the first cluster.
    let seed: UInt64
    var clusters: UInt64 = 0
    var faults: [HostFault] = []
    var acknowledged = 0
    /// The greatest growth of any process; nil if no process lived long enough to tell.
    var growth: Footprint?
    var isStuck = false
    private(set) var violation: String?
    /// The last events before the violation, and the state of each process.
    private var details: [String] = []
    /// The folder with the logs and the data directories of the cluster that failed.
    private var folder: String?
    private var waves = 0
    /// The time from the end of each wave with an outage to the first answer, in nanoseconds.
    private var firstAnswers: [UInt64] = []
    /// The longest time from the end of a wave until every member and client had an answer, in nanoseconds.
    private var allAnswered: UInt64 = 0
    private let start = ContinuousClock.now

    /// The number of faults after which the next cluster begins, with the next seed.
    static let faultsPerCluster = 125
    /// The goal for the time to the first answer, in seconds.
    private static let bound = 1.5

    init(_ setup: Setup, seed: UInt64) {
        self.setup = setup
        self.seed = seed
    }

    var seconds: Double { (.now - start) / .seconds(1) }

    /// Adds a wave after which the cluster served again.
    ///
    /// - Parameter firstAnswer: Nil if the cluster was serving when the wave ended.
    func addWave(firstAnswer: UInt64?, allAnswered: UInt64) {
        waves += 1
        if let firstAnswer { firstAnswers.append(firstAnswer) }
        self.allAnswered = max(self.allAnswered, allAnswered)
    }

    func fail(_ violation: String, details: [String], folder: String) {
        self.violation = violation
        self.details = details
        self.folder = folder
    }

    // MARK: - Output

    private var failedSeed: UInt64 { seed &+ clusters &- 1 }

    /// The median and the worst time to the first answer, in seconds; empty if there was no outage.
    private var goals: [(name: String, value: Double)] {
        let times = firstAnswers.sorted().map { Double($0) / 1e9 }
        guard let worst = times.last else { return [] }
        return [("median time to the first answer", times[times.count / 2]), ("worst time to the first answer", worst)]
    }

    var text: String {
        var rows = HostFault.allCases.map { kind in (kind.rawValue, faults.count { $0 == kind }.grouped) }
        rows += [("waves", waves.grouped), ("outages", firstAnswers.count.grouped)]
        rows += [("updates answered", acknowledged.grouped)]
        rows += goals.map { ($0.name, "\($0.value.fixed(2)) s") }
        rows += [("worst time until all had one", "\((Double(allAnswered) / 1e9).fixed(2)) s")]
        var lines = ["\(faults.count) faults on \(setup.hosts) hosts, for \(seconds.fixed(0)) s from seed \(seed):"]
        lines += rows.map { "  \($0.rightPadded(to: 32))\($1.leftPadded(to: 10))" }
        if let growth { lines.append("No process grew by more than \(growth.text).") }
        if goals.contains(where: { $0.value >= Self.bound }) {
            lines.append("The goal of a first answer within \(Self.bound) s was missed.")
        }
        return (lines + conclusion).map { $0 + "\n" }.joined()
    }

    private var conclusion: [String] {
        guard let violation, let folder else {
            return [
                "The cluster came back after each wave, and every answered update is on every replica exactly once."
            ]
        }
        var command = "lockstep-lab soak --hosts \(setup.hosts) --seed \(failedSeed) --faults \(Self.faultsPerCluster)"
        if setup.kinds != HostFault.allCases {
            command += " --only " + setup.kinds.map(\.rawValue).joined(separator: " ")
        }
        if setup.failureTimeout != Setup.defaultFailureTimeout {
            command += " --failure-timeout \(setup.failureTimeout)"
        }
        return details + [
            violation, "The logs and the data directories are in \(folder).", "The same faults again: \(command)",
        ]
    }

    var json: JSONObject {
        let goals = goals.map { name, value in
            [
                "name": name, "value": value, "bound": Self.bound,
                "met": value < Self.bound,
            ] as JSONObject
        }
        let growth = growth.map { growth in
            [
                "descriptors": growth.descriptors, "mappings": growth.mappings,
                "mebibytes": growth.mebibytes,
            ] as JSONObject
        }
        return [
            "seed": seed, "seconds": seconds, "hosts": setup.hosts,
            "clusters": clusters, "faults": faults.count, "waves": waves,
            "outages": firstAnswers.count, "acknowledged": acknowledged,
            "allAnsweredSeconds": Double(allAnswered) / 1e9, "growth": growth,
            "goals": goals, "stuck": isStuck, "violation": violation,
            "failedSeed": violation == nil ? nil : failedSeed,
            "folder": folder, "story": details,
        ]
    }
}
