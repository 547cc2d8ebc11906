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
                fix: "Use Linux 5.16 or newer. In a container, use a seccomp profile that allows futex_waitv."
            )
    }

    /// - Parameter count: The number of cores that this process may use.
    static func cores(_ count: Int) -> Finding {
        count > 1
            ? .good(
                "This process may use \(count) cores. A poller busy-polls only if it has a core to itself.")
            : .warning(
                "This process may use one core, which the members on this host have to share.",
                fix: "Give the host or the container a core for each member."
            )
    }

    /// - Parameters:
    ///   - library: The result of `lockstep_numa_load`.
    ///   - nodes: How many NUMA nodes there are, as far as is known.
    static func numa(library: Int32, nodes: Int32) -> Finding {
        guard library == 0 else {
            return .warning(
                "This program has no NUMA support\(library == -ENOTSUP ? ": it was built without libnuma-dev" : "").",
                fix: library == -ENOTSUP
                    ? "If the host has several sockets, install libnuma-dev, run `swift package clean` and rebuild."
                    : "If the host has several sockets, run: apt-get install libnuma1"
            )
        }
        return nodes == 1
            ? .good("There is one NUMA node.")
            : .good("There are \(nodes) NUMA nodes: by default, a member spreads its pollers over them.")
    }

    /// - Parameter source: The kernel's clock source; nil if the kernel does not report it.
    static func clock(_ source: String?) -> Finding {
        let slow = ["hpet", "acpi_pm", "jiffies", "refined-jiffies"]
        guard let source else { return .good("The kernel does not report its clock source.") }
        return slow.contains(source)
            ? .warning(
                "The clock source is \(source), which takes about a microsecond to read.",
                fix: "If the processor's time stamp counter is stable, boot the kernel with clocksource=tsc."
            )
            : .good("The clock source is \(source), which is fast to read.")
    }
}
