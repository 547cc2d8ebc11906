import Glibc
import Lockstep
import LockstepFabric
import Testing

/// A descriptor of this process for a TCP connection.
struct OpenSocket {
    let descriptor: Int32

    /// Returns the descriptors of the connections that were accepted at an address.
    static func accepted(at address: NodeAddress) -> [OpenSocket] {
        all.filter { $0.address(by: getsockname) == address && $0.address(by: getpeername) != nil }
    }

    /// Returns the descriptors of the connections that were made to an address.
    static func dialed(to address: NodeAddress) -> [OpenSocket] {
        all.filter { $0.address(by: getpeername) == address }
    }

    private static var all: [OpenSocket] {
        KernelFile.names(in: "/proc/self/fd").compactMap { Int32($0) }.map { OpenSocket(descriptor: $0) }
    }

    /// Makes the kernel drop all packets for this socket without an answer, as a host without power does.
    func dropPackets() {
        var hops: Int32 = 255
        #expect(setsockopt(descriptor, Int32(IPPROTO_IP), IP_MINTTL, &hops, 4) == 0)
    }

    /// Returns the value of a TCP option; nil if the kernel lacks the option.
    func option(_ name: Int32) -> Int32? {
        var value: Int32 = 0
        var size: socklen_t = 4
        return getsockopt(descriptor, Int32(IPPROTO_TCP), name, &value, &size) == 0 ? value : nil
    }

    /// The number of packets with data that the socket has sent: `tcpi_data_segs_out`, which Glibc's `tcp_info` lacks.
    var sentPackets: Int {
        let place = 39
        var words = [UInt32](repeating: 0, count: place + 1)
        var size = socklen_t(4 * words.count)
        #expect(getsockopt(descriptor, Int32(IPPROTO_TCP), TCP_INFO, &words, &size) == 0)
        return Int(words[place])
    }

    private func address(
        by read: (Int32, UnsafeMutablePointer<sockaddr>?, UnsafeMutablePointer<socklen_t>?) -> Int32
    ) -> NodeAddress? {
        var address = sockaddr()
        var size = socklen_t(MemoryLayout<sockaddr>.size)
        guard read(descriptor, &address, &size) == 0, address.sa_family == AF_INET else { return nil }
        let internet = unsafeBitCast(address, to: sockaddr_in.self)
        let host = withUnsafeBytes(of: internet.sin_addr) { bytes in bytes.map { String($0) }.joined(separator: ".") }
        return NodeAddress(host, port: Int(internet.sin_port.bigEndian))
    }
}
