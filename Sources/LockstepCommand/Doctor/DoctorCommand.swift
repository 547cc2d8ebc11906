import ArgumentParser
import LockstepFleet

/// Says whether this host can run Lockstep well.
struct DoctorCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check that this host can run Lockstep well.",
        discussion: """
            Every line is good (ok), could be better (note) or stops Lockstep from working (bad), and then \
            says how to mend it. The exit code is 1 if anything is bad.

            If the environment has a node's settings (LOCKSTEP_CLUSTER and the like), they are listed and checked.

            At the end two processes exchange messages over each fabric that this host has: shared memory, TCP through the \
            loopback network, and RDMA where there is a device.

            With --cluster the running nodes of that cluster on this host are examined instead, for a second. The exit code \
            is then 0 if all is well, 1 if anything is bad, and 2 if there are only notes.
            """
    )

    @Option(help: "A running cluster, whose nodes are examined instead of the host.")
    var cluster: String?

    @Flag(help: "Print one JSON object.")
    var json = false

    @Option(help: "A node's data directory, whose file system is checked too. It need not exist yet.")
    var dataDirectory: String?

    func run() throws {
        if let cluster {
            let findings = Finding.ofCluster(cluster)
            try conclude(findings)
            if findings.contains(where: { $0.grade == .warning }) { throw ProgramExit(code: 2) }
            return
        }
        Interruption.watch()
        let storage = dataDirectory.map { [Finding.ofDataDirectory($0)] } ?? []
        let findings =
            try Finding.ofSettings() + Finding.ofHost() + storage + Finding.ofRDMA() + Finding.ofTLS()
            + Finding.ofFabrics()
        try conclude(findings)
    }

    /// Prints the findings, and throws if one is bad.
    private func conclude(_ findings: [Finding]) throws {
        let isWell = !findings.contains { $0.grade == .bad }
        if json {
            let list = JSONText.list(findings.map(\.json))
            Terminal.writeLine(JSONText.object(["well": .flag(isWell), "findings": list]).line)
        } else {
            for finding in findings { Terminal.write(finding.text) }
        }
        if !isWell { throw ProgramExit.failure }
    }
}
