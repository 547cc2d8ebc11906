/// The orders that a launcher has not taken yet.
struct LauncherState: ClientRole {
    /// The most orders that are kept for a launcher that does not take them. The oldest are dropped first.
    private static let ordersMax = 4096

    let hello: Hello
    var outbox: [Packet] = []
    /// The orders that have arrived; nil if none have. The dispatcher sends an empty list to a launcher without stages.
    var orders: LaunchOrders?

    var hasNews: Bool { orders != nil }

    mutating func receive(_ packet: Packet, at time: Int64) {
        guard case .orders(var arrived) = packet.message else { return }
        let earlier = orders?.stages ?? []
        arrived.stages = Array((earlier + arrived.stages).suffix(Self.ordersMax))
        orders = arrived
    }

    func disconnect() {}

    func tick(at time: Int64, problem: String?) {}
}
