import Glibc

/// A port of an RDMA device of this host, as the kernel shows it in files: they can be read without the right to use the
/// device, and without any library.
package struct RDMAPort: Sendable, Equatable {
    package enum LinkLayer: String, Sendable {
        case infiniBand = "InfiniBand"
        case ethernet = "Ethernet"
        case unknown = "neither InfiniBand nor Ethernet"
    }

    /// The protocol that a device speaks.
    package enum Transport: Sendable {
        /// The transport of InfiniBand, which RoCE uses too.
        case infiniBand
        case iWARP
        /// A vendor's own protocol, such as that of Amazon's EFA or Cisco's usNIC.
        case proprietary
    }

    /// The folder in which the kernel shows the devices.
    package static let kernelFolder = "/sys/class/infiniband"

    package internal(set) var device: String
    package internal(set) var number: Int
    package let transport: Transport
    package let isActive: Bool
    package let linkLayer: LinkLayer
    /// The link rate as the kernel words it, such as "100 Gb/sec (4X EDR)".
    package let rate: String
    /// The NUMA node that the device is attached to, if it is attached to one.
    package let numaNode: Int?
    package internal(set) var addresses: [RDMAAddress]
    /// The partitions of which the port is a member.
    package let partitions: [RDMAPartition]
    private let folder: String

    /// All ports of this host, in the order of their names.
    package static func all(in folder: String = kernelFolder) -> [RDMAPort] {
        KernelFile.names(in: folder).flatMap { device in
            KernelFile.names(in: "\(folder)/\(device)/ports").compactMap(Int.init).sorted().map { number in
                RDMAPort(device: device, number: number, folder: "\(folder)/\(device)")
            }
        }
    }

    /// Returns the ports whose devices this process can open, because a container often sees all devices of its host and may use one.
    /// If it can open none, all ports are returned, so that opening one gives the error.
    package static func usable(in folder: String = kernelFolder) -> [RDMAPort] {
        let ports = all(in: folder)
        let usable = ports.filter { (try? VerbsHandle.device($0.device)) != nil }
        return usable.isEmpty ? ports : usable
    }

    /// Returns the port as the kernel shows it now.
    func readAgain() -> RDMAPort { RDMAPort(device: device, number: number, folder: folder) }

    private init(device: String, number: Int, folder: String) {
        let port = "\(folder)/ports/\(number)"
        self.device = device
        self.number = number
        self.folder = folder
        // As the kernel numbers and names them: "1: CA", "4: RNIC" and "4: ACTIVE".
        transport =
            switch KernelFile.line("\(folder)/node_type")?.prefix(2) {
            case "1:": .infiniBand
            case "4:": .iWARP
            default: .proprietary
            }
        isActive = KernelFile.line("\(port)/state")?.hasPrefix("4:") ?? false
        let linkLayer = KernelFile.line("\(port)/link_layer").flatMap(LinkLayer.init) ?? .unknown
        self.linkLayer = linkLayer
        rate = KernelFile.line("\(port)/rate") ?? "unknown"
        let node = KernelFile.line("\(folder)/device/numa_node").flatMap { Int($0) }
        numaNode = node.flatMap { $0 >= 0 ? $0 : nil }
        addresses = KernelFile.names(in: "\(port)/gids").compactMap(Int.init).sorted().compactMap { index in
            RDMAAddress(index: index, port: port, linkLayer: linkLayer)
        }
        partitions = linkLayer == .infiniBand ? RDMAPartition.all(of: port) : [.standard]
    }
}

/// An entry in a port's table of partition keys.
package struct RDMAPartition: Sendable, Equatable {
    /// The default partition, which is the only partition of RoCE.
    static let standard = RDMAPartition(index: 0, key: 0xFFFF)
    /// The bit of a key that marks a full member. The other bits name the partition.
    static let fullMember: UInt16 = 0x8000

    package let index: UInt16
    package let key: UInt16

    package var isFullMember: Bool { key & Self.fullMember != 0 }

    /// Returns true if two keys name the same partition.
    static func isSame(_ first: UInt16, _ second: UInt16) -> Bool { first | fullMember == second | fullMember }

    /// Returns a key in hexadecimal notation.
    package static func text(_ key: UInt16) -> String { "0x" + String(key, radix: 16) }

    /// Returns the entries that are not empty, or the default partition if the kernel shows no table.
    fileprivate static func all(of port: String) -> [RDMAPartition] {
        let indices = KernelFile.names(in: "\(port)/pkeys").compactMap { UInt16($0) }.sorted()
        guard !indices.isEmpty else { return [.standard] }
        return indices.compactMap { index in
            guard let text = KernelFile.line("\(port)/pkeys/\(index)"),
                let key = UInt16(text.dropFirst(2), radix: 16), !isSame(key, 0)
            else { return nil }
            return RDMAPartition(index: index, key: key)
        }
    }
}

/// An entry in a port's table of addresses (GIDs).
package struct RDMAAddress: Sendable, Equatable {
    package enum Kind: String, Sendable {
        case infiniBand = "InfiniBand"
        case roceV1 = "RoCE v1"
        case roceV2 = "RoCE v2"
    }

    package let index: Int
    package let kind: Kind
    package let bytes: [UInt8]
    /// The network interface that has the address.
    package let interface: String?

    /// Reads an entry. Returns nil if the entry is empty, or if its index does not fit the byte that verbs have for it.
    init?(index: Int, port: String, linkLayer: RDMAPort.LinkLayer) {
        guard index <= UInt8.max, let bytes = KernelFile.line("\(port)/gids/\(index)").flatMap(Self.bytes) else {
            return nil
        }
        // An empty entry of InfiniBand still begins with the prefix of the subnet.
        let identifier = bytes.suffix(linkLayer == .infiniBand ? 8 : 16)
        guard identifier.contains(where: { $0 != 0 }) else { return nil }
        self.index = index
        self.bytes = bytes
        // The type "IB/RoCE v1" stands for both, so only the link layer tells InfiniBand from RoCE v1.
        if linkLayer == .infiniBand {
            kind = .infiniBand
        } else {
            kind = KernelFile.line("\(port)/gid_attrs/types/\(index)") == "RoCE v2" ? .roceV2 : .roceV1
        }
        interface = KernelFile.line("\(port)/gid_attrs/ndevs/\(index)")
    }

    package var isIPv4: Bool { bytes.starts(with: [UInt8](repeating: 0, count: 10) + [0xFF, 0xFF]) }

    /// True if the address reaches hosts of the same link only.
    package var isLinkLocal: Bool {
        isIPv4 ? bytes[12] == 169 && bytes[13] == 254 : bytes[0] == 0xFE && bytes[1] & 0xC0 == 0x80
    }

    /// The IP address in its usual notation.
    package var text: String {
        var buffer = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        let family = isIPv4 ? AF_INET : AF_INET6
        let address = isIPv4 ? Array(bytes[12...]) : bytes
        guard inet_ntop(family, address, &buffer, socklen_t(buffer.count)) != nil else { return "?" }
        return String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Parses eight groups of four hexadecimal digits.
    private static func bytes(_ text: String) -> [UInt8]? {
        let groups = text.split(separator: ":").compactMap { UInt16($0, radix: 16) }
        return groups.count == 8 ? groups.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] } : nil
    }
}
