import CLockstep
import Glibc
import LockstepFabric

/// Checks for nodes that use RDMA between hosts.
extension Finding {
    /// - Parameter root: The folder under which the kernel shows its files.
    static func ofRDMA(root: String = "/") -> [Finding] {
        let ports = RDMAPort.all(in: "\(root)sys/class/infiniband")
        guard !ports.isEmpty else {
            return [
                .warning(
                    "There is no RDMA device.",
                    fix: "Shared memory and TCP work without one. To use RDMA, load the driver of the adapter."
                )
            ]
        }
        return [library, routes] + ports.flatMap { findings(on: $0, root: root) } + permissions(root: root)
            + [lockedMemory { lockstep_memory_may_lock($0) == 0 }]
    }

    private static var library: Finding {
        VerbsLibrary.loadError.map { .bad("There are RDMA devices, and they cannot be used.", fix: $0.description) }
            ?? .good("The RDMA library is installed.")
    }

    private static var routes: Finding {
        switch lockstep_rdmacm_load() {
        case 0: .good("librdmacm, which resolves the routes between hosts, is installed.")
        case -ENOTSUP:
            .warning(
                "This program cannot resolve the routes between hosts: it was built without librdmacm-dev.",
                fix: "Install librdmacm-dev, run `swift package clean` and rebuild."
            )
        default:
            .warning(
                "librdmacm, which resolves the routes between hosts, is not installed.",
                fix: "Run: apt-get install librdmacm1"
            )
        }
    }

    /// Returns findings on a port: its addresses, the one to use, and settings that limit its performance.
    static func findings(on port: RDMAPort, root: String) -> [Finding] {
        let name = "\(port.device):\(port.number)"
        let what = "\(name) is \(port.linkLayer.rawValue), \(port.rate)"
        let choice: RDMAChoice
        do {
            choice = try RDMAChoice(port)
        } catch {
            return [.warning("\(what), and cannot be used.", fix: error.description)]
        }
        var findings: [Finding] = [.good("\(what), and up.")]
        for address in port.addresses {
            let advice = address == choice.address ? ", which is advised" : ""
            let interface = address.interface.map { " on \($0)" } ?? ""
            findings.append(
                .good(
                    "\(name) address \(address.index): \(address.kind.rawValue) \(address.text)\(interface)\(advice)."))
        }
        if port.linkLayer == .infiniBand { findings.append(partition(choice.partition, of: name)) }
        if let packets = packets(of: choice, root: root) { findings.append(packets) }
        if let node = port.numaNode,
            let distances = KernelFile.line("\(root)sys/devices/system/node/node\(node)/distance")
        {
            findings.append(.good("\(name) is at NUMA node \(node), whose distances to all nodes are \(distances)."))
        }
        return findings
    }

    private static func partition(_ partition: RDMAPartition, of port: String) -> Finding {
        let fact = "\(port) uses the partition key \(RDMAPartition.text(partition.key)) at index \(partition.index)"
        return partition.isFullMember
            ? .good("\(fact).")
            : .warning(
                "\(fact), as a limited member. Limited members cannot reach each other.",
                fix: "Make the ports of all nodes full members of one partition in the subnet manager.")
    }

    /// Checks the interface's MTU: RoCE sends packets of up to 4096 bytes if they fit.
    private static func packets(of choice: RDMAChoice, root: String) -> Finding? {
        guard let interface = choice.address.interface,
            let mtu = KernelFile.line("\(root)sys/class/net/\(interface)/mtu").flatMap({ Int($0) })
        else { return nil }
        return mtu >= 4200
            ? .good("The MTU of \(interface) is \(mtu) bytes, which is enough for the largest RoCE packets.")
            : .warning(
                "The MTU of \(interface) is \(mtu) bytes, which is too small for RoCE packets of 4096 bytes.",
                fix: "If all switches support a larger MTU, run: ip link set \(interface) mtu 4200"
            )
    }

    /// Checks whether this process may open the devices.
    private static func permissions(root: String) -> [Finding] {
        KernelFile.names(in: "\(root)sys/class/infiniband_verbs").filter { $0.hasPrefix("uverbs") }.map { name in
            let path = "\(root)dev/infiniband/\(name)"
            return access(path, R_OK | W_OK) == 0
                ? .good("This process may use \(path).")
                : .bad(
                    "This process may not use \(path): \(String(cString: strerror(errno))).",
                    fix: "Allow access to the device, for example by a udev rule: KERNEL==\"uverbs*\", MODE=\"0666\""
                )
        }
    }

    /// Registered memory is locked: the rings of each peer, and the buffers of large values.
    static func lockedMemory(mayLock: (_ bytes: Int) -> Bool) -> Finding {
        let wanted = 1 << 30
        guard !mayLock(wanted) else { return .good("This process may lock \(wanted >> 20) MiB of memory, or more.") }
        return .bad(
            "This process may lock less than \(wanted >> 20) MiB of memory. A node copies the large values that it cannot lock, and uses no RDMA below about 6 MiB for each peer.",
            fix: "Raise the limit with `ulimit -l unlimited`, or with LimitMEMLOCK=infinity in the systemd unit.")
    }
}
