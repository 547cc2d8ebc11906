import Foundation
import LockstepConsole
import Testing

@testable import LockstepCommand

@Suite("The doctor's findings")
struct FindingTests {
    @Test("The doctor advises against a data directory on tmpfs or btrfs, also before it exists")
    func dataDirectory() {
        let inMemory = Finding.ofDataDirectory("/dev/shm/lockstep-missing/a")
        #expect(inMemory.grade == .bad && inMemory.fact.contains("tmpfs"))
        #expect(Finding.ofDataDirectory("/dev/null").fact.contains("cannot be written"))
        let btrfs = Finding.fileSystem(0x9123_683E, of: "data")
        #expect(btrfs.grade == .warning && btrfs.fact.contains("btrfs"))
        #expect(Finding.fileSystem(0xEF53, of: "data").grade == .good)
    }

    @Test("A finding is printed with its remedy, as text and as JSON")
    func output() throws {
        let finding = Finding.warning("There is \"one\" core.", fix: "Give it two.")
        #expect(finding.text.hasSuffix("There is \"one\" core.\n      Give it two.\n"))
        #expect(try finding.json.line() == #"{"fact":"There is \"one\" core.","fix":"Give it two.","grade":"warning"}"#)
        #expect(try Finding.good("Well.").json.line() == #"{"fact":"Well.","fix":null,"grade":"good"}"#)
    }

    @Test("The doctor checks the kernel, the cores, NUMA and the clock")
    func host() {
        #expect(Finding.kernel(canWait: true).grade == .good)
        #expect(Finding.kernel(canWait: false).grade == .bad)
        #expect(Finding.cores(1).grade == .warning)
        #expect(Finding.cores(2).grade == .good)
        #expect(Finding.numa(library: -ENOTSUP, nodes: 1).fix?.contains("libnuma-dev") == true)
        #expect(Finding.numa(library: 0, nodes: 2).fact.hasPrefix("There are 2 NUMA nodes"))
        #expect(Finding.clock("hpet").grade == .warning)
        #expect(Finding.clock("tsc").grade == .good)
        #expect(Finding.clock(nil).grade == .good)
    }

    @Test("A low limit of locked memory is a bad finding, except for root")
    func lockedMemory() {
        #expect(Finding.lockedMemory { $0 <= 8 << 20 }.grade == .bad)
        #expect(Finding.lockedMemory { $0 <= 1 << 34 }.grade == .good)
    }

    @Test("The doctor lists each RDMA port with its recommended address")
    func ports() throws {
        let files = KernelFiles()
        try files.addDevice("mlx5_0", interface: "eth0", mtu: 1500)
        let findings = Finding.ofRDMA(root: files.root)
        let facts = findings.map(\.fact)
        #expect(facts.contains("mlx5_0:1 is Ethernet, 100 Gb/sec (4X EDR), and up."))
        #expect(facts.contains("mlx5_0:1 address 0: RoCE v2 fe80::1 on eth0."))
        #expect(facts.contains("mlx5_0:1 address 1: RoCE v2 10.77.0.1 on eth0, which is advised."))
        #expect(facts.contains("mlx5_0:1 is at NUMA node 1, whose distances to all nodes are 21 10."))
        #expect(findings.contains { $0.grade == .warning && $0.fix?.hasSuffix("ip link set eth0 mtu 4200") == true })
        #expect(findings.contains { $0.grade == .bad && $0.fact.contains("uverbs0: No such file") })
    }

    @Test("The doctor warns about an RDMA port that is down")
    func downPort() throws {
        let files = KernelFiles()
        try files.addDevice("mlx5_0", interface: "eth0", mtu: 9000, state: "1: DOWN")
        let finding = try #require(Finding.ofRDMA(root: files.root).first { $0.fact.hasPrefix("mlx5_0:1") })
        #expect(finding.grade == .warning && finding.fix?.contains("is down") == true)
    }

    @Test("A slow fabric is a warning, and a failed fabric is a bad finding")
    func fabrics() {
        #expect(Finding.fabric(.tcp, medianNanoseconds: 20_000).grade == .good)
        #expect(Finding.fabric(.tcp, medianNanoseconds: 20_000_000).grade == .warning)
        let failure = Finding.fabric(.verbs, failure: "Install it.")
        #expect(failure.grade == .bad && failure.fix == "Install it.")
    }

    @Test("A host without an RDMA device gets only a warning")
    func noDevice() {
        #expect(Finding.ofRDMA(root: "/nowhere/").map(\.grade) == [.warning])
    }
}

/// Files as the kernel shows them.
private final class KernelFiles {
    private let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)

    var root: String { "\(folder.path)/" }

    deinit { try? FileManager.default.removeItem(at: folder) }

    func addDevice(_ name: String, interface: String, mtu: Int, state: String = "4: ACTIVE") throws {
        let device = "sys/class/infiniband/\(name)"
        let port = "\(device)/ports/1"
        let texts = [
            "\(device)/node_type": "1: CA", "\(device)/device/numa_node": "1", "\(port)/state": state,
            "\(port)/link_layer": "Ethernet", "\(port)/rate": "100 Gb/sec (4X EDR)",
            "\(port)/gids/0": "fe80:0000:0000:0000:0000:0000:0000:0001",
            "\(port)/gids/1": "0000:0000:0000:0000:0000:ffff:0a4d:0001",
            "sys/class/infiniband_verbs/uverbs0/ibdev": name, "sys/class/net/\(interface)/mtu": "\(mtu)",
            "sys/devices/system/node/node1/distance": "21 10",
        ]
        for (path, text) in texts { try write(text, to: path) }
        for index in 0...1 {
            try write("RoCE v2", to: "\(port)/gid_attrs/types/\(index)")
            try write(interface, to: "\(port)/gid_attrs/ndevs/\(index)")
        }
    }

    private func write(_ text: String, to path: String) throws {
        let file = folder.appending(path: path)
        try FileManager.default.createDirectory(at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data("\(text)\n".utf8).write(to: file)
    }
}
