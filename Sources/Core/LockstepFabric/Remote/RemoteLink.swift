/// The memory of a peer on another host, or of one treated as such: a local copy of its region, which receives the
/// peer's pushes at their offsets.
package protocol RemoteMemory: PeerMemory {
    /// Opens one channel's link to the peer, from a node whose region is `own`. It is called once for each of
    /// ``PeerMemory/channels(from:)``.
    func open(_ channel: FabricChannel, from own: SharedMemoryRegion) -> any RemoteLink

    /// False once nothing can be sent to the peer or received from it.
    var isOpen: Bool { get }

    /// Closes the connection to the peer. Data that the peer has already sent is still received if it arrives soon.
    func close()
}

extension RemoteMemory {
    /// The kernel of this host cannot know whether the peer lives: its silence decides.
    package func life(seenBy peer: Peer) -> Life { isOpen ? .alive : .lost }
}

/// One channel's link to a peer whose memory is not shared: pushes are copied into the peer's copy of my region.
///
/// A link keeps the guarantees of ``Fabric`` for one peer. All calls come from the thread that owns the channel. The
/// link chooses how incoming data reaches the peer region: by ``poll()``, or through the thread's ``FabricSockets``. Data that
/// arrives after a waking ``flush(waking:)`` must wake the channel's thread, by a socket or by ``FabricWaker/wake()``.
///
/// A broken link reports no error: pushes have no effect, nothing arrives any more, and the peer's silence decides.
package protocol RemoteLink: AnyObject {
    /// Posts a range of my region, aligned to words of 8 bytes, with the values that it has now. It leaves with the next
    /// flush at the latest.
    func push(_ range: Range<Int>)

    /// Sends all pushed data.
    ///
    /// - Parameter isWaking: True if the peer's thread must be woken after the data, if it sleeps.
    func flush(waking isWaking: Bool)

    /// Sends all pushed data and wakes the peer, with the next flush or within a few milliseconds, even if this thread is busy.
    func flushSoon()

    /// Does the link's work for one turn, so that pushes leave and received data becomes visible.
    func poll()

    /// Prepares for the channel's thread to sleep: no later wake-up may be lost. The thread checks for work once more
    /// after this. Returns false if it must not sleep yet, because the peer has to be told first.
    func prepareToPark() -> Bool

    /// Ends the link. When this returns, nothing that the peer pushes on it is put into the peer region any more.
    func close()

    /// The cores that must be free beside the channel's thread for data to arrive without delay. All links share them.
    var coresToReceive: Int { get }

    /// The channel for the blocks of large messages; nil if they must travel as pushes.
    var blocks: (any BlockChannel)? { get }
}

extension RemoteLink {
    package func flushSoon() { flush(waking: true) }

    package var coresToReceive: Int { 0 }

    package var blocks: (any BlockChannel)? { nil }
}
