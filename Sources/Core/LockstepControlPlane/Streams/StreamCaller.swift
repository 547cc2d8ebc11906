/// Connects to other hosts with this process's credentials.
package struct StreamCaller: Sendable {
    let network: any StreamNetwork
    package let security: StreamSecurity
    /// The time limits of the connections that this process makes and accepts.
    package var limits = StreamLimits()
    /// Lets a test partition the network.
    package var filter: ConnectionFilter?

    package init(network: any StreamNetwork, security: StreamSecurity) {
        self.network = network
        self.security = security
    }

    /// Connects to another node. Messages sent before the connection is there wait for it; if none can be made, the socket closes.
    ///
    /// - Parameter node: The name of the node that must answer, if it is known.
    package func connect(
        to address: NodeAddress, for purpose: StreamPurpose, node: String? = nil
    ) throws(RendezvousError) -> any StreamSocket {
        try network.connect(to: address, for: purpose, node: node, security, limits: limits, filter: filter)
    }
}
