import Glibc
import LockstepConsole
import LockstepCoreTesting
import LockstepFleet

/// A network namespace for each machine, and one for a router between them that can drop packets in silence.
///
/// The namespaces are removed when the network is released, or else when this process ends, also by SIGKILL.
final class HostNetwork {
    private let prefix = "lockstep-\(getpid())"
    private let machines: [Int]
    private var cuts: [HostCut] = []
    private var unplugged: Set<Int> = []
    /// The process that removes the namespaces if this process is killed.
    private var janitor: ChildProcess?

    /// - Throws: If this user or this host cannot make network namespaces.
    init(machines: [Int]) throws {
        self.machines = machines
        janitor = try ChildProcess(
            "/bin/sh",
            ["-c", "trap '' INT TERM HUP PIPE; while kill -0 $PPID; do sleep 1; done 2>/dev/null; \(removal)"])
        do {
            // The filter for reverse paths would turn the loss of one direction into the loss of both.
            // Listing the rules fails on a kernel that cannot drop packets by rule.
            try Self.run(
                """
                ip netns add \(router)
                ip netns exec \(router) sh -ec 'cd /proc/sys/net/ipv4; echo 1 >ip_forward
                    echo 0 >conf/all/rp_filter; echo 0 >conf/default/rp_filter'
                ip -n \(router) link set lo up
                ip -n \(router) route add blackhole default
                ip -n \(router) rule list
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

    /// Starts this program on a machine. A machine that was unplugged boots anew, and knows none of its connections.
    func start(_ arguments: [String], on machine: Int) throws -> ChildProcess {
        if unplugged.remove(machine) != nil {
            try Self.run("ip -n \(router) link delete to\(machine); ip netns delete \(namespace(of: machine))")
            try Self.run(plugging(machine))
        }
        let program = "/proc/\(getpid())/exe"
        return try ChildProcess("/usr/bin/env", ["ip", "netns", "exec", namespace(of: machine), program] + arguments)
    }

    /// Takes a machine's link down until its next start. The router drops the packets for it, and sends no error.
    func unplug(_ machine: Int) throws {
        unplugged.insert(machine)
        try Self.run("ip -n \(router) link set to\(machine) down")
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

    func add(_ cut: HostCut) throws { try change(to: cuts + [cut]) }

    /// Ends a cut. A path that another cut shares stays cut.
    func remove(_ cut: HostCut) throws {
        var rest = cuts
        if let index = rest.firstIndex(of: cut) { rest.remove(at: index) }
        try change(to: rest)
    }

    /// Ends all cuts.
    func heal() throws { try change(to: []) }

    private func change(to next: [HostCut]) throws {
        let before = Set(cuts.flatMap(\.paths))
        let after = Set(next.flatMap(\.paths))
        cuts = next
        let rules = before.symmetricDifference(after).map { path in
            let verb = after.contains(path) ? "add" : "delete"
            return
                "rule \(verb) from \(Self.address(of: path.from)) to \(Self.address(of: path.to)) priority 1 blackhole"
        }
        if !rules.isEmpty { try Self.run("echo '\(rules.joined(separator: "\n"))' | ip -n \(router) -batch -") }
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

extension ChildProcess {
    /// Blocks the thread until the output ends or the deadline has passed, and returns the lines.
    func lines(until deadline: ContinuousClock.Instant) -> [String] {
        var lines: [String] = []
        while !isAtEnd, .now < deadline {
            ChildProcess.wait(for: [self], upTo: .milliseconds(100))
            lines += newLines()
        }
        return lines
    }
}
