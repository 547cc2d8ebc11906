import Lockstep
import LockstepConsole
import LockstepFabric
import LockstepSettings

/// A cluster of two doctors on two hosts, which tests the network between them for size, order and speed.
struct PeerTrial {
    private static let second: Int64 = 1_000_000_000
    /// Sizes around the limits of inline data, of a slot and of each size of packets, and some long writes.
    private static let sizes = [8, 128, 136, 256, 264, 512, 1024, 1032, 2048, 4096, 4104, 1 << 16, 1 << 20]
    /// Writes of one packet, of a few and of many, since a network may reorder each kind differently.
    private static let orderSizes = [64, 12 << 10, 64 << 10]

    private let configuration: NodeConfiguration
    private let peer: NodeAddress

    /// Takes the key, the fabric and the RDMA settings from a node's settings.
    init(listen: NodeAddress, peer: NodeAddress, settings: NodeSettings = NodeSettings()) throws {
        let seeds = ["\(listen)", "\(peer)"].sorted()
        var settings = settings
        settings.override(with: "LOCKSTEP_CLUSTER=lockstep-doctor")
        settings.override(with: "LOCKSTEP_NAME=\(seeds[0] == listen.description ? "first" : "second")")
        settings.override(with: "LOCKSTEP_EXPECTING=2")
        settings.override(with: "LOCKSTEP_LISTEN=\(listen)")
        settings.override(with: "LOCKSTEP_SEEDS=\(seeds.joined(separator: ","))")
        // Certificates name a cluster and a node, and the doctors send only test patterns.
        settings.override(with: "LOCKSTEP_SECURITY=plaintext")
        let given = try settings.configuration()

        var configuration = NodeConfiguration(cluster: given.cluster, name: given.name, expecting: given.expecting)
        configuration.listen = given.listen
        configuration.seeds = given.seeds
        configuration.key = given.key
        configuration.joinTimeout = given.joinTimeout
        // A fallback to TCP would hide the faults that the trial looks for.
        configuration.fabric = given.fabric == .auto(.plaintext) ? .verbs(.plaintext) : given.fabric
        try settings.applyRDMASettings(to: &configuration)
        configuration.regionBytes = 16 << 20
        configuration.pollers = .count(1)
        configuration.rejoin = .never
        // The trial occupies the poller, and has deadlines of its own.
        configuration.failureTimeout = .seconds(10)
        configuration.stallTimeout = .seconds(120)
        self.configuration = configuration
        self.peer = peer
    }

    /// Waits for the other doctor, and runs all tests in both directions.
    func run() async -> [Finding] {
        let node: Node
        do {
            node = try await Node.join(configuration)
        } catch {
            var fix = "\(error)"
            // Each doctor takes its name from the order of the two addresses.
            if (error as? LockstepError)?.code == .joinTimedOut {
                fix += " Both commands must spell the two addresses alike."
            }
            return [.bad("This host cannot connect to a doctor at \(peer).", fix: fix)]
        }
        var findings: [Finding] = []
        do {
            findings += try await connection(of: node)
            let start = try node.allocate(WriteTrial.byteCount)
            findings += try await node.runOnPoller { fabric, view in
                guard view.members.count == 2 else {
                    return [Finding.bad("The other doctor has left before the test.", fix: "See its output.")]
                }
                return Self.findings(of: WriteTrial(fabric: fabric, rank: view.rank, start: start))
            }
        } catch {
            findings.append(.bad("The test with \(peer) has ended early.", fix: "\(error)"))
        }
        await node.leave(within: .seconds(5))
        return findings
    }

    private func connection(of node: Node) async throws -> [Finding] {
        var findings: [Finding] = []
        for member in try await node.status.members {
            guard let link = member.link, let reason = member.linkReason else { continue }
            findings.append(.good("This host reaches \(peer) over \(link.rawValue) (\(reason))."))
        }
        for member in node.membership.view.members {
            guard let size = node.membership.rdmaPacketSize(to: member), size.isReduced else { continue }
            findings.append(
                .warning(
                    "Both ports allow packets of \(size.portBytes) bytes, but the network between them does not.",
                    fix:
                        "Nodes will use packets of \(size.bytes) bytes. Raise the MTU of the switches, or lower that of the hosts."
                ))
        }
        return findings
    }

    private static func findings(of trial: WriteTrial) -> [Finding] {
        var findings: [Finding] = []
        do throws(WriteTrial.Stall) {
            findings.append(try size(in: trial))
            findings.append(try order(in: trial, nanoseconds: second))
            findings.append(try speed(in: trial))
        } catch {
            findings.append(
                .bad(
                    "The other host has stopped answering during writes of \(error.byteCount) bytes.",
                    fix:
                        "Check that the other doctor still runs, and then the MTU and the error counters of the switches."
                ))
        }
        return findings
    }

    /// Checks every word of one write of each size.
    static func size(in trial: WriteTrial) throws(WriteTrial.Stall) -> Finding {
        var damaged: [String] = []
        for size in sizes {
            if try trial.run(WriteTrial.Series(byteCount: size)).faults > 0 { damaged.append("\(size)") }
        }
        guard damaged.isEmpty else {
            return .bad(
                "Size: writes of \(damaged.joined(separator: ", ")) bytes were incomplete when a later write had arrived.",
                fix: "Do not use RDMA between these hosts: set LOCKSTEP_FABRIC=tcp.")
        }
        return .good("Size: writes from 8 bytes to 1 MiB arrive intact in both directions.")
    }

    /// Checks that no counter overtakes its data, for a time with each size and in each direction.
    static func order(in trial: WriteTrial, nanoseconds: Int64) throws(WriteTrial.Stall) -> Finding {
        var total = WriteTrial.Tally()
        for size in orderSizes {
            // A word in each packet is enough, and keeps the reader close behind the adapter.
            let tally = try trial.run(
                WriteTrial.Series(byteCount: size, window: 16, stride: 256, nanoseconds: nanoseconds))
            total.writes += tally.writes
            total.faults += tally.faults
        }
        guard total.faults == 0 else {
            return .bad(
                "Order: \(total.faults) writes were overtaken by a later write. Replicas would read wrong data.",
                fix:
                    "Turn off out-of-order placement and forced relaxed ordering on the adapters, or set LOCKSTEP_FABRIC=tcp."
            )
        }
        return .good("Order: no write was overtaken in either direction; this host sent \(total.writes) writes.")
    }

    private static func speed(in trial: WriteTrial) throws(WriteTrial.Stall) -> Finding {
        let longBytes = 1 << 18
        let short = try trial.run(WriteTrial.Series(byteCount: 64, nanoseconds: second / 2))
        let long = try trial.run(
            WriteTrial.Series(byteCount: longBytes, window: 16, stride: longBytes, nanoseconds: second))
        guard short.faults + long.faults == 0 else {
            return .bad(
                "Speed: at full speed, writes were overtaken by a later write. Replicas would read wrong data.",
                fix: "Do not use RDMA between these hosts: set LOCKSTEP_FABRIC=tcp.")
        }
        let roundTrip = UInt64(short.nanoseconds) / short.writes
        let gigabits = Double(long.writes) * Double(longBytes * 8) / Double(long.nanoseconds)
        return .good(
            "Speed: a round trip takes \(roundTrip.asNanoseconds), and this host sends \(gigabits.fixed(2)) Gb/s.")
    }
}
