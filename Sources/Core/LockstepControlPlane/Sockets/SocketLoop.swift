import CLockstep
import Glibc
import Logging

/// A loop that sleeps until a connection, a listener, an order or a deadline needs it. The mesh, the registrar, the
/// server of clients and the client are such loops; each supplies only the meaning of its messages and orders.
///
/// No peer can hold up the loop: a peer that is silent, does not read, or breaks a rule loses its connection. A turn
/// takes no longer with many idle connections than with few.
package protocol SocketLoop: AnyObject {
    associatedtype Message: ControlMessage
    associatedtype Link: SocketLink<Message>
    associatedtype Order: Sendable

    /// The most messages that one connection delivers before the others are served.
    static var messagesPerTurn: Int { get }

    var sockets: SocketSet<Message, Link, Order> { get }
    /// The time at which ``finishTurn()`` has work even if nothing arrives.
    var deadline: Int64? { get }

    /// Makes a connection of an incoming socket, and passes it to ``admit(_:limit:among:)``.
    func accept(_ incoming: IncomingSocket)
    /// Sends the first message to a called peer that has proved the key.
    func introduce(on link: Link)
    func receive(_ message: Message, _ descriptor: Descriptor?, from link: Link) throws(ControlError)
    /// Sends held-back messages on a connection that may have room again.
    func resumeSending(on link: Link)
    /// Reads what a device has brought for a connection: see ``SocketSet/watchDevice(_:of:)``.
    func serveDevice(of link: Link)
    /// Ends a connection whose peer has broken a rule.
    func object(to error: ControlError, of link: Link)
    /// Removes a connection from ``sockets`` and closes it. A second call does nothing.
    func close(_ link: Link)
    func follow(_ order: Order)
    /// Acts on the changes of a turn, and on the time.
    func finishTurn()
}

extension SocketLoop {
    static var messagesPerTurn: Int { 1 }
    package var deadline: Int64? { nil }
    package func accept(_ incoming: IncomingSocket) {}
    package func introduce(on link: Link) {}
    package func resumeSending(on link: Link) {}
    package func serveDevice(of link: Link) {}
    package func object(to error: ControlError, of link: Link) { reject(link, for: error) }
    func finishTurn() {}

    // MARK: - Turning

    /// Hands the loop to a new thread. From then on, other threads may only give it orders.
    package func start(thread name: String) throws(RendezvousError) -> BlockingThread {
        nonisolated(unsafe) let run = { while self.turn() {} }
        return try .make(name: name) { run() }
    }

    /// The time at which the loop wakes by itself; nil at rest.
    package var nextDeadline: Int64? {
        let next = sockets.listeners.reduce(min(deadline ?? .max, sockets.nextCheck)) { min($0, $1.restsUntil ?? .max) }
        return next == .max ? nil : next
    }

    /// Sleeps until there is work, and does it. Returns false once ``sockets`` is closed. In a simulation it never sleeps.
    package func turn() -> Bool { turn(serving: sockets.wait(until: nextDeadline)) }

    /// Does the work of a turn, after a wait that has found some numbers of ``sockets`` ready. They must be in ascending order.
    func turn(serving ready: ArraySlice<UInt64>) -> Bool {
        if ready.first == 0 { sockets.orders.wake.clear() }
        // Connections come before listeners: a node that returns must not find its former connection.
        for number in ready {
            if let link = sockets[number] {
                serve(link)
            } else if let link = sockets[device: number] {
                serveDevice(of: link)
            }
        }
        for index in sockets.listeners.indices where ready.contains(UInt64(index + 1)) {
            for incoming in sockets.listeners[index].acceptAll() { accept(incoming) }
        }
        for order in sockets.orders.take() where sockets.isOpen { follow(order) }
        closeExpired()
        if sockets.isOpen { finishTurn() }
        return sockets.isOpen
    }

    /// Reads one connection for some nanoseconds at most, until a reply is answered. A thread that has borrowed the loop calls this.
    package func receive(from link: Link, until reply: PendingReply, within time: Int64) {
        // The answer must not wake the loop's own thread.
        sockets.ignore(link)
        sockets.yields.poll(for: time) {
            _ = receiveNext(from: link)
            return reply.isAnswered || link.connection.socket == nil || !sockets.orders.isEmpty
        }
        // Between hosts, reading also takes the signal that there is room to send.
        watch(link, isIntact: link.connection.flush())
    }

    private func serve(_ link: Link) {
        for _ in 0..<Self.messagesPerTurn { guard receiveNext(from: link) else { break } }
        // Between hosts, a readable socket may also mean room to send.
        watch(link, isIntact: link.connection.flush())
        if link.connection.socket != nil { resumeSending(on: link) }
    }

    /// Handles one arrival, and returns true if another may follow.
    private func receiveNext(from link: Link) -> Bool {
        switch link.connection.receive() {
        case .nothing: return false
        case .proven: introduce(on: link)
        case .end(nil): close(link)
        case .end(let error?): object(to: error, of: link)
        case .message(let message, let descriptor):
            do { try receive(message, descriptor, from: link) } catch { object(to: error, of: link) }
        }
        return link.connection.socket != nil
    }

    private func closeExpired() {
        let now = lockstep_monotonic_ns()
        guard sockets.nextCheck <= now else { return }
        sockets.nextCheck = .max
        for link in sockets.links {
            watch(link, isIntact: now < link.expiry && (now < link.connection.retryAt || link.connection.flush()))
        }
    }

    private func watch(_ link: Link, isIntact: Bool) {
        if !isIntact || !sockets.watch(link) { close(link) }
    }

    // MARK: - Connections

    /// Serves a connection from now on.
    package func add(_ link: Link) {
        sockets.insert(link)
        watch(link, isIntact: true)
    }

    /// Serves an incoming connection of this user. Above the limit, the oldest incoming connection that has not proved
    /// the key is rejected, which may be the new one.
    package func admit(_ link: Link, limit: Int, among isCounted: (Link) -> Bool = { _ in true }) {
        add(link)
        // A socket whose owner is unknown counts as another user's.
        guard (try? link.connection.socket?.peer().user) == getuid() else {
            return reject(
                link, .otherUser, "\(sockets.owner) belongs to user \(getuid()): run this process as that user.")
        }
        guard sockets.links.count > limit, case let links = sockets.links.filter(isCounted), links.count > limit else {
            return
        }
        reject(
            links.first { $0.connection.handshake.role == .called && !$0.connection.handshake.isProven } ?? link,
            .tooMany,
            "\(sockets.owner) has \(limit) connections: call another node, or end unneeded processes.")
    }

    /// Sends a message, or closes the connection if it is broken or its peer has left too much unread.
    package func send(_ message: Message, with descriptor: Descriptor? = nil, on link: Link) {
        watch(link, isIntact: link.connection.send(message, with: descriptor))
    }

    /// Closes a connection, and gives the reason to the peer and to the log.
    package func reject(_ link: Link, _ code: RejectCode, _ sentence: String) {
        let sentence = sentence.cutToSentence
        sockets.rejections.note(process: link.connection.process, told: sentence)
        _ = link.connection.send(.reject(code, sentence: sentence))
        close(link)
    }

    func reject(_ link: Link, for error: ControlError) {
        let owner = sockets.owner
        let remedy = "Run the same version of Lockstep in all processes."
        switch error {
        case .malformed(let reason):
            reject(link, .malformed, "\(owner) cannot read a message of this process: \(reason). \(remedy)")
        case .otherVersion(let theirs):
            let ours = ControlLimit.wireVersion
            reject(link, .version, "\(owner) speaks version \(ours) and this process version \(theirs). \(remedy)")
        case .otherKey:
            reject(link, .otherKey, "\(owner) and this process have different keys: give both the same key.")
        }
    }
}

/// The orders, listeners and connections of a ``SocketLoop``. They are numbered in this order, from 0.
package final class SocketSet<Message: ControlMessage, Link: SocketLink<Message>, Order: Sendable> {
    package let orders: OrderQueue<Order>
    /// The open connections, oldest first. The fixed order lets a simulation repeat.
    package private(set) var links: [Link] = []
    var isOpen: Bool { ready != nil }
    /// A descriptor that is readable when the loop has work; -1 once the set is closed.
    var descriptor: Int32 { ready?.descriptor.number ?? -1 }
    fileprivate(set) var listeners: [any ControlListener]
    /// The subject of the sentences that rejected peers receive.
    fileprivate let owner: String
    fileprivate var rejections: RejectionLog
    /// No connection expires or retries before this time.
    fileprivate(set) var nextCheck = Int64.max
    /// The loop's thread releases this lock while it waits: see ``LoopLender``.
    let lock = LoopLock()
    /// The nanoseconds for which the next wait polls before it sleeps.
    package var pollTime: Int64 = 0
    fileprivate var yields = YieldPolicy()
    /// The end of the present wait.
    private var sleepLimit = Int64.max
    /// The last deadline for which a borrower has woken the loop. It stays set, so that the next borrowers need not do so again.
    private var alarm = Int64.max
    private var ready: ReadySet?
    private var linksByNumber: [UInt64: Link] = [:]
    private var lastNumber: UInt64

    package init(
        of name: String, in cluster: String, listeners: [any ControlListener] = [], logger: Logger
    ) throws(RendezvousError) {
        orders = try OrderQueue()
        ready = try ReadySet()
        self.listeners = listeners
        owner = "\"\(name)\" of cluster \"\(cluster)\" (process \(getpid()))"
        rejections = RejectionLog(logger)
        lastNumber = UInt64(listeners.count)
        guard ready?.watch(.init(pollfd(reading: orders.wake.reader)), as: 0) == true else {
            throw .system(call: "epoll_ctl", errno: errno)
        }
    }

    deinit { close() }

    package subscript(number: UInt64) -> Link? { linksByNumber[number] }

    /// The bit that tells the number of a connection's device from that of its socket.
    private static var deviceBit: UInt64 { 1 << 62 }

    fileprivate subscript(device number: UInt64) -> Link? { linksByNumber[number ^ Self.deviceBit] }

    /// Lets the loop call ``SocketLoop/serveDevice(of:)`` while a further descriptor of a connection is readable. Returns false if that fails.
    func watchDevice(_ descriptor: Int32, of link: Link) -> Bool {
        ready?.watch(.init(pollfd(reading: descriptor)), as: link.connection.number | Self.deviceBit) == true
    }

    /// Stops watching a connection, which must happen before it is closed. Returns false if it was removed before.
    package func remove(_ link: Link) -> Bool {
        guard linksByNumber.removeValue(forKey: link.connection.number) != nil else { return false }
        for number in [link.connection.number, link.connection.number | Self.deviceBit] {
            _ = ready?.watch(nil, as: number)
        }
        links.removeAll { $0 === link }
        return true
    }

    /// Closes all sockets, which ends the loop. Returns the orders that the loop has not taken.
    @discardableResult
    package func close() -> [Order] {
        for link in links { link.connection.close() }
        ready = nil
        links = []
        linksByNumber = [:]
        listeners = []
        return orders.close()
    }

    fileprivate func insert(_ link: Link) {
        lastNumber += 1
        link.connection.number = lastNumber
        links.append(link)
        linksByNumber[lastNumber] = link
    }

    /// Updates the events and the time that a connection waits for. Returns false if it cannot be watched.
    fileprivate func watch(_ link: Link) -> Bool {
        guard link.connection.socket != nil else { return false }
        nextCheck = min(nextCheck, link.expiry, link.connection.retryAt)
        return ready?.watch(.init(link.connection.polled), as: link.connection.number) == true
    }

    /// Waits for no event of a connection until it is watched again.
    fileprivate func ignore(_ link: Link) { _ = ready?.watch(nil, as: link.connection.number) }

    /// Lets the present wait end by a deadline.
    func wake(by deadline: Int64) {
        guard deadline < sleepLimit else { return }
        sleepLimit = deadline
        alarm = deadline
        orders.wake.wake()
    }

    /// Sleeps until the deadline at most, and returns the numbers that are ready, in ascending order.
    func wait(until deadline: Int64?) -> ArraySlice<UInt64> {
        guard let ready else { return [] }
        var deadline = deadline
        for index in listeners.indices {
            listeners[index].endRestIfDue()
            if !ready.watch(.init(listeners[index].polled), as: UInt64(index + 1)) {
                deadline = min(deadline ?? .max, lockstep_monotonic_ns() + ControlLimit.retryNanosecondsMax)
            }
        }
        if alarm <= lockstep_monotonic_ns() { alarm = .max }
        if alarm < .max { deadline = min(deadline ?? .max, alarm) }
        sleepLimit = deadline ?? .max
        let pollTime = exchange(&pollTime, with: 0)
        lock.letGo()
        defer { lock.takeBack() }
        return ready.wait(until: deadline, pollingFor: pollTime)
    }
}
