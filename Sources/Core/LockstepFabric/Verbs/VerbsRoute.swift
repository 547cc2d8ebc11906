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
    /// The bytes that one packet carries on the route; nil if the network does not say.
    var mtu: UInt32?

}

extension VerbsRoute {
    /// The timeout of each of the two resolution steps, in milliseconds.
    private static let timeout: Int32 = 200

    /// Resolves the route with librdmacm. If that is missing or has no route from this port, uses the endpoints that
    /// the nodes have exchanged.
    init(from choice: RDMAChoice, to peer: VerbsEndpoint) {
        lid = peer.lid
        var found = lockstep_rdmacm_route()
        withUnsafeMutableBytes(of: &found.source) { $0.copyBytes(from: choice.address.bytes) }
        withUnsafeMutableBytes(of: &found.target) { $0.copyBytes(from: peer.gid) }
        found.is_ethernet = peer.isEthernet ? 1 : 0
        found.pkey = choice.partition.key
        guard lockstep_rdmacm_find(&found, Self.timeout) == 0 else { return }
        let device = withUnsafeBytes(of: found.device) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        guard device == choice.port.device, Int(found.port) == choice.port.number else { return }
        serviceLevel = found.service_level
        trafficClass = found.traffic_class
        flowLabel = found.flow_label
        if found.hop_limit > 0 { hopLimit = found.hop_limit }
        if found.lid > 0 { lid = found.lid }
        if found.mtu > 0 { mtu = found.mtu }
    }

    /// Returns the attributes that all queue pairs between two endpoints share.
    func path(
        from own: VerbsEndpoint, at choice: RDMAChoice, to peer: VerbsEndpoint, _ settings: VerbsSettings
    ) -> lockstep_verbs_path {
        var path = lockstep_verbs_path()
        path.port = UInt8(choice.port.number)
        path.gid_index = UInt8(choice.address.index)
        path.pkey_index = choice.partition.index
        withUnsafeMutableBytes(of: &path.gid) { $0.copyBytes(from: peer.gid) }
        path.lid = lid
        path.is_global = own.needsGlobalHeader || peer.needsGlobalHeader ? 1 : 0
        path.mtu = min(own.packetBytes, peer.packetBytes)
        path.traffic_class = settings.trafficClass ?? trafficClass
        path.service_level = settings.serviceLevel ?? serviceLevel
        path.flow_label = flowLabel
        path.hop_limit = hopLimit
        path.timeout = settings.timeout
        path.retries = settings.retries
        return path
    }
}
