/// A replicated actor whose own numbers appear in the node's metrics and on its live page.
///
/// ```swift
/// func gauges() -> [NodeStatus.GaugeTable] {
///     var table = NodeStatus.GaugeTable("Stock", labels: ["item"], columns: [.init("shop_stock", heading: "Pieces", help: "The pieces in stock.")])
///     for (item, count) in stock.prefix(100) { table.add([item], values: [Double(count)]) }
///     return [table]
/// }
/// ```
@_spi(Services)
public protocol GaugeReporting: ReplicatedActor {
    /// Returns the numbers of this replica. The node calls the method on the replica's thread for each report, so the method must be
    /// quick, and must not change the state.
    func gauges() -> [NodeStatus.GaugeTable]
}

extension GaugeReporting {
    /// Runs the actor's own method in its isolation.
    nonisolated func readGauges() -> [NodeStatus.GaugeTable] { inIsolation { $0.gauges() } }
}
