import ArgumentParser
import Lockstep
import LockstepConsole

/// Says whether this host can run Lockstep well.
struct DoctorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Check this host, the network to another host, or the running nodes of a cluster, for problems.",
        discussion: """
            Each finding begins with "ok", with "note" if something could be better, or with "bad" if something stops \
            Lockstep from working. The line below a note or a bad finding says how to fix it. The exit code is 1 if \
            any finding is bad.

            If the environment contains a node's settings, such as LOCKSTEP_CLUSTER, the command lists and checks them.

            The last check sends messages between two nodes over each transport that this host has: shared memory, \
            TCP on the loopback interface, and RDMA if there is a device.

            With --listen and --peer, the command tests RDMA between two hosts for size, order and speed, which takes \
            about ten seconds. Start it on both hosts, with the two addresses exchanged and the same LOCKSTEP_KEY or \
            LOCKSTEP_KEY_FILE. LOCKSTEP_FABRIC can name a device, or TCP, and the LOCKSTEP_RDMA_ settings apply.

            With --cluster, the command does not check the host. It watches that cluster's nodes on this host for a \
            second, and must run as the same user as the nodes. Without such nodes it watches all members, which it finds by \
            LOCKSTEP_SEEDS and the credentials of an operator. The exit code is then 0 if all findings are ok, 1 if \
            any finding is bad, and 2 if there are notes but no bad findings.
            """
    )

    @Option(help: "The name of a running cluster. Its nodes are checked instead of the host.")
    var cluster: String?

    @Flag(help: "Print the findings as one JSON object.")
    var json = false

    @Option(help: "Also check the file system of this data directory. The directory need not exist yet.")
    var dataDirectory: String?

    @Option(help: "With --peer: the address of this host, and a free TCP port, as HOST:PORT.")
    var listen: String?

    @Option(help: "The address at which the doctor of another host listens. The network between the hosts is tested.")
    var peer: String?

    func validate() throws { _ = try pair() }

    /// Returns the addresses of a test between two hosts; nil if no such test is asked for.
    private func pair() throws -> (listen: NodeAddress, peer: NodeAddress)? {
        if listen == nil, peer == nil { return nil }
        guard cluster == nil, dataDirectory == nil else {
            throw ValidationError("--listen and --peer cannot be combined with --cluster or --data-directory.")
        }
        guard let own = listen.flatMap({ NodeAddress($0) }), let other = peer.flatMap({ NodeAddress($0) }),
            own != other,
            own.port > 0, other.port > 0
        else {
            throw ValidationError("--listen and --peer must be two different addresses of the form HOST:PORT.")
        }
        return (own, other)
    }

    func run() async throws {
        if let pair = try pair() {
            let trial = try PeerTrial(listen: pair.listen, peer: pair.peer)
            if !json {
                Terminal.writeLine(
                    "On the other host, run: lockstep doctor --listen \(pair.peer) --peer \(pair.listen)")
            }
            return try conclude(await trial.run())
        }
        if let cluster {
            let findings = Finding.ofCluster(cluster)
            try conclude(findings)
            if findings.contains(where: { $0.grade == .warning }) { throw ProgramExit(code: 2) }
            return
        }
        let storage = dataDirectory.map { [Finding.ofDataDirectory($0)] } ?? []
        let findings =
            await Finding.ofSettings() + Finding.ofHost() + storage + Finding.ofRDMA() + Finding.ofTLS()
            + Finding.ofFabrics()
        try conclude(findings)
    }

    /// Prints the findings, and throws if one is bad.
    private func conclude(_ findings: [Finding]) throws {
        let isWell = !findings.contains { $0.grade == .bad }
        if json {
            let report: JSONObject = ["well": isWell, "findings": findings.map(\.json)]
            Terminal.writeLine(try report.line())
        } else {
            for finding in findings { Terminal.write(finding.text) }
        }
        if !isWell { throw ProgramExit.failure }
    }
}
