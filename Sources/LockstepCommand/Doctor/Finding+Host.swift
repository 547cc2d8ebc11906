import CLockstep
import Glibc
import LockstepFabric

/// Checks that apply to every node, on any fabric.
extension Finding {
    static func ofHost() -> [Finding] {
        var allowed = lockstep_cores()
        let cores = Int(lockstep_cores_allowed(&allowed))
        return [
            kernel(canWait: lockstep_futex_probe() == 0), Self.cores(cores),
            numa(library: lockstep_numa_load(), nodes: lockstep_numa_nodes()),
            clock(KernelFile.line("/sys/devices/system/clocksource/clocksource0/current_clocksource")),
        ]
    }

    static func kernel(canWait: Bool) -> Finding {
        canWait
            ? .good("The kernel can wait for several peers at once.")
            : .bad(
                "The kernel cannot wait for several peers at once (futex_waitv).",
                mend: "Use Linux 5.16 or newer, and a container profile that allows the call."
            )
    }

    /// - Parameter count: The number of cores that this process may use.
    static func cores(_ count: Int) -> Finding {
        count > 1
            ? .good(
                "This process may use \(count) cores: a poller spins only on a core of its own.")
            : .warning(
                "This process may use one core, which the members on this host have to share.",
                mend: "Give the host or the container a core for each member."
            )
    }

    /// - Parameters:
    ///   - library: The result of `lockstep_numa_load`.
    ///   - nodes: How many NUMA nodes there are, as far as is known.
    static func numa(library: Int32, nodes: Int32) -> Finding {
        guard library == 0 else {
            return .warning(
                "This program knows nothing of NUMA\(library == -ENOTSUP ? ", since a header was missing when it was built" : "").",
                mend: library == -ENOTSUP
                    ? "For a host with several sockets: apt-get install libnuma-dev, and build from nothing (swift package clean)."
                    : "For a host with several sockets: apt-get install libnuma1"
            )
        }
        return nodes == 1
            ? .good("There is one NUMA node.")
            : .good("There are \(nodes) NUMA nodes: a member has a poller on each that its process may use.")
    }

    /// - Parameter source: The kernel's clock source; nil if the kernel does not report it.
    static func clock(_ source: String?) -> Finding {
        let slow = ["hpet", "acpi_pm", "jiffies", "refined-jiffies"]
        guard let source else { return .good("The kernel does not say what it reads the time from.") }
        return slow.contains(source)
            ? .warning(
                "The kernel reads the time from \(source), which takes a microsecond.",
                mend: "Boot with clocksource=tsc, if the processor's counter is stable."
            )
            : .good("The kernel reads the time from \(source), which is quick.")
    }
}
