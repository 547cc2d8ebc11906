import CLockstep

/// The network's route from a port of this host to a port of another.
struct VerbsRoute: Equatable {
    /// The fields of its packets from which switches take their priority.
    var serviceLevel: UInt8 = 0
    var trafficClass: UInt8 = 0
    var flowLabel: UInt32 = 0
    var hopLimit: UInt8 = 64
    /// The next port's address in an InfiniBand subnet.
    var lid: UInt16

    /// The timeout of each of the two resolution steps, in milliseconds.
    private static let timeout: Int32 = 200

    /// Resolves the route with librdmacm. If that is missing or has no route from this port, uses the endpoints that
    /// the nodes have exchanged.
    init(from port: VerbsPort, to peer: VerbsEndpoint) {
        lid = peer.lid
        var found = lockstep_rdmacm_route()
        withUnsafeMutableBytes(of: &found.source) { $0.copyBytes(from: port.choice.address.bytes) }
        withUnsafeMutableBytes(of: &found.target) { $0.copyBytes(from: peer.gid) }
        found.is_ethernet = peer.isEthernet ? 1 : 0
        guard lockstep_rdmacm_find(&found, Self.timeout) == 0 else { return }
        let device = withUnsafeBytes(of: found.device) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        guard device == port.choice.port.device, Int(found.port) == port.choice.port.number else { return }
        (serviceLevel, trafficClass, flowLabel) = (found.service_level, found.traffic_class, found.flow_label)
        if found.hop_limit > 0 { hopLimit = found.hop_limit }
        if found.lid > 0 { lid = found.lid }
    }
}
