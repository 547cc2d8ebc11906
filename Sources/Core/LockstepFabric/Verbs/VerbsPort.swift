import CLockstep

/// An opened port of an RDMA device.
///
/// The port's protection domain has the queue pairs that send, the outboxes, and the buffers of large messages. The queue pairs that receive
/// a peer's streams are in a separate domain with that peer's inboxes and nothing else, so only that peer can write them.
package final class VerbsPort: Sendable {
    package let choice: RDMAChoice
    let settings: VerbsSettings
    let own: SharedMemoryRegion
    let device: VerbsHandle
    let domain: VerbsHandle
    /// The completion channel of each thread, by the number of its channel.
    private let completionChannels: [VerbsCompletionChannel]
    package let monitor: VerbsMonitor
    let counters = VerbsCounters()

    /// The requests of this node to the device so far.
    package var counts: VerbsCounts { counters.counts }

    /// Opens a port for the node that has the region `own`. It pins no memory yet.
    ///
    /// - Parameters:
    ///   - startThread: Starts the relay of a thread that also has peers on its own host.
    ///   - report: Receives each event of the device that affects this node, and the reason for each link that breaks.
    package init(
        _ choice: RDMAChoice, own: SharedMemoryRegion, settings: VerbsSettings = VerbsSettings(),
        startingThreadsWith startThread: @escaping FabricSockets.ThreadStarter,
        report: @escaping @Sendable (VerbsMonitor.Report) -> Void
    ) throws(FabricError) {
        self.choice = choice
        self.own = own
        self.settings = settings
        device = try VerbsHandle.device(choice.port.device)
        // A port that cannot be queried is refused before a peer waits for it.
        _ = try VerbsSource(choice, on: device)
        monitor = try VerbsMonitor(choice, on: device, report: report)
        domain = try VerbsHandle.domain(on: device)
        var completionChannels: [VerbsCompletionChannel] = []
        for thread in FabricChannel.all(pollers: own.pollers) {
            let sockets = try own.sockets(of: thread) { () throws(FabricError) in
                try FabricSockets(startingThreadsWith: startThread)
            }
            completionChannels.append(try VerbsCompletionChannel(on: device, among: sockets))
        }
        self.completionChannels = completionChannels
    }

    deinit { monitor.end() }

    /// Returns the completion channel of the thread that serves a channel.
    func completionChannel(of channel: FabricChannel) -> VerbsHandle {
        completionChannels[channel.thread(pollers: own.pollers).number].handle
    }
}
