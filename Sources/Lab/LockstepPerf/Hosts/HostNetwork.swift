import Glibc
import LockstepConsole
import LockstepCoreTesting
import LockstepProcessCluster

/// A network namespace for each machine, and one for a router between them.
///
/// The namespaces are removed when the network is released, or else when this process ends, also by SIGKILL.
final class HostNetwork {
    private let prefix = "lockstep-\(getpid())"
    private let machines: [Int]
    /// The process that removes the namespaces if this process is killed.
    private var janitor: ChildProcess?

    /// - Throws: If this user or this host cannot make network namespaces.
    init(machines: [Int]) throws {
        self.machines = machines
        janitor = try ChildProcess(
            "/bin/sh",
            ["-c", "trap '' INT TERM HUP PIPE; while kill -0 $PPID; do sleep 1; done 2>/dev/null; \(removal)"])
        do {
            try Self.run(
                """
                ip netns add \(router)
                ip netns exec \(router) sh -ec 'echo 1 >/proc/sys/net/ipv4/ip_forward'
                ip -n \(router) link set lo up
                \(machines.map(plugging).joined(separator: "\n"))
                """)
        } catch let failure as ProgramFailure {
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            throw ProgramFailure(
                "--hosts makes network namespaces, which needs root and `ip` of iproute2. \(failure)")
        }
    }

    deinit { _ = try? Self.run(removal) }

    static func address(of machine: Int) -> String { "10.77.\(machine).1" }

    /// Starts this program on a machine.
    func start(_ arguments: [String], on machine: Int) throws -> ChildProcess {
        let program = "/proc/\(getpid())/exe"
        return try ChildProcess("/usr/bin/env", ["ip", "netns", "exec", namespace(of: machine), program] + arguments)
    }

    /// Limits the link of each machine, in each direction.
    func limitLinks(toMegabits rate: Int) throws {
        let limit = "root tbf rate \(rate)mbit burst 256kb latency 50ms"
        for machine in machines {
            try Self.run(
                "tc -n \(namespace(of: machine)) qdisc add dev cable \(limit); tc -n \(router) qdisc add dev to\(machine) \(limit)"
            )
        }
    }

    // MARK: - Scripts

    private var router: String { "\(prefix)-router" }

    private func namespace(of machine: Int) -> String { "\(prefix)-\(machine)" }

    /// Returns the script that makes a machine and connects it to the router.
    private func plugging(_ machine: Int) -> String {
        let own = namespace(of: machine)
        let gateway = "10.77.\(machine).254"
        return """
            ip netns add \(own)
            echo 'link add to\(machine) type veth peer name cable netns \(own)
                address add \(gateway)/24 dev to\(machine)
                link set to\(machine) up' | ip -n \(router) -batch -
            echo 'address add \(Self.address(of: machine))/24 dev cable
                link set lo up
                link set cable up
                route add default via \(gateway)' | ip -n \(own) -batch -
            """
    }

    private var removal: String {
        let names = ([router] + machines.map(namespace)).joined(separator: " ")
        return "for name in \(names); do ip netns delete $name 2>/dev/null || true; done"
    }

    /// Runs a script to its end. Ctrl-C does not interrupt it, so that a removal is complete.
    private static func run(_ script: String) throws {
        let shell = try ChildProcess("/bin/sh", ["-ec", "trap '' INT TERM HUP\n\(script)"])
        let lines = shell.lines(until: .now + PerfLimits.answer)
        guard shell.isAtEnd, shell.waitForExit().isSuccess else {
            throw ProgramFailure("A command for the network failed: \(lines.joined(separator: " "))")
        }
    }
}
