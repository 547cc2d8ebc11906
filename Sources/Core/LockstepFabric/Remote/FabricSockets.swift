import CLockstep
import Glibc
import Synchronization

/// The sockets that one thread of the fabric reads and sleeps on. A packet wakes that thread, and no other thread.
///
/// The kernel cannot wait for sockets and for futexes at once. So a thread that also has peers on its own host sleeps on their words,
/// and a relay thread raises its wake word when a socket is ready.
package final class FabricSockets: Sendable {
    /// Starts a thread, and returns false if that fails.
    package typealias ThreadStarter = @Sendable (_ body: @escaping @Sendable () -> Void) -> Bool

    /// The most sockets that one look serves. The kernel reports the others first in the next look.
    private static let socketsPerLook = 64
    /// The nanoseconds between two looks at the sockets while no relay can be started.
    private static let napWithoutRelay: Int64 = 1_000_000

    private struct Server {
        let serve: @Sendable () -> Void
        let carriesData: Bool
    }

    private let ready: ReadyDescriptors
    /// The server of each socket, by its descriptor.
    private let servers = Mutex<[Int32: Server]>([:])
    /// True if a socket carries data, which an awake thread must read too.
    private let carriesData = Atomic(false)
    /// True while the thread sleeps on its sockets, or is about to.
    private let isAsleep = Atomic(false)
    private let relay = Mutex<ReadyDescriptors?>(nil)
    private let startThread: ThreadStarter

    package init(startingThreadsWith startThread: @escaping ThreadStarter) throws(FabricError) {
        ready = try ReadyDescriptors()
        self.startThread = startThread
    }

    deinit { relay.withLock { $0?.raiseEvent() } }

    // MARK: - From any thread

    /// Lets the thread call `serve` whenever a socket has data or has ended. The caller must wake the thread afterwards.
    ///
    /// - Parameter carriesData: False for a descriptor that only ends a sleep, so that an awake thread makes no system call for it.
    package func add(_ socket: Int32, carriesData: Bool = true, serve: @escaping @Sendable () -> Void)
        throws(FabricError)
    {
        try servers.withLock { servers throws(FabricError) in
            try ready.watch(socket, for: .data)
            servers[socket] = Server(serve: serve, carriesData: carriesData)
            if carriesData { self.carriesData.store(true, ordering: .relaxed) }
        }
    }

    /// Sets whether a socket is also served when it has room for more bytes.
    package func watch(_ socket: Int32, forRoom wantsRoom: Bool) throws(FabricError) {
        try ready.watch(socket, for: wantsRoom ? [.data, .room] : .data)
    }

    /// Stops serving a socket, which must happen before the socket is closed.
    package func remove(_ socket: Int32) {
        ready.forget(socket)
        // The server may hold the last reference to its connection, and is released outside the lock.
        _ = servers.withLock { servers in
            defer { carriesData.store(servers.values.contains(where: \.carriesData), ordering: .relaxed) }
            return servers.removeValue(forKey: socket)
        }
    }

    /// Ends the thread's sleep on its sockets, after its wake word was raised. Returns false if the thread does not sleep on them.
    func wakeSleeper() -> Bool {
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        guard isAsleep.load(ordering: .relaxed) else { return false }
        ready.raiseEvent()
        return true
    }

    // MARK: - For the thread

    /// Serves the sockets that have data. Returns false if none had.
    func poll() -> Bool { carriesData.load(ordering: .relaxed) && serve() }

    /// Serves the sockets that are ready within some nanoseconds, or at any time if the timeout is negative. Returns false if none was.
    @discardableResult
    func serve(within timeout: Int64 = 0) -> Bool {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: Self.socketsPerLook) { keys in
            let count = ready.wait(for: keys, within: timeout)
            if timeout != 0 { isAsleep.store(false, ordering: .relaxed) }
            for descriptor in keys.prefix(count).lazy.map({ Int32($0) }) {
                if descriptor == ready.event {
                    ready.clearEvent()
                } else {
                    servers.withLock { $0[descriptor] }?.serve()
                }
            }
            return count > 0
        }
    }

    /// Sleeps until a socket is ready, the thread is woken, or the deadline passes.
    ///
    /// - Parameter isUnwoken: Returns true if the thread's wake word has not been raised.
    func sleep(until deadline: Int64?, while isUnwoken: () -> Bool) {
        isAsleep.store(true, ordering: .relaxed)
        defer { isAsleep.store(false, ordering: .relaxed) }
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        if isUnwoken() { serve(within: deadline.map { max(0, $0 - lockstep_monotonic_ns()) } ?? -1) }
    }

    /// Does the same for a thread that also sleeps on the words of peers.
    ///
    /// - Parameter wake: Wakes the thread. The relay calls it when a socket is ready.
    func sleep(on words: WaitSet, until deadline: Int64?, relayingTo wake: @autoclosure () -> FabricWaker) {
        let isRelayed = relay.withLock { relay in
            if relay == nil { relay = startRelay(to: wake()) }
            // Without the kernel's memory for this, the thread looks at its sockets by the clock.
            return (try? relay?.watch(ready.set, for: [.data, .once])) != nil
        }
        let nap = lockstep_monotonic_ns() + Self.napWithoutRelay
        words.wait(until: isRelayed ? deadline : min(deadline ?? .max, nap))
        serve()
    }

    private func startRelay(to waker: FabricWaker) -> ReadyDescriptors? {
        // The next sleep tries again.
        guard let relay = try? ReadyDescriptors() else { return nil }
        let isStarted = startThread { [weak region = waker.region, channel = waker.channel] in
            _ = lockstep_slice(TimeSlice.ofMovers)
            withUnsafeTemporaryAllocation(of: UInt64.self, capacity: 2) { keys in
                while !keys.prefix(relay.wait(for: keys, within: -1)).contains(UInt64(relay.event)) {
                    region?.waker(of: channel).wake()
                }
            }
        }
        return isStarted ? relay : nil
    }
}

/// An epoll set that reports descriptors by their numbers, with an event that any thread may raise.
private final class ReadyDescriptors: Sendable {
    struct Events: OptionSet {
        let rawValue: UInt32

        static let data = Events(rawValue: UInt32(POLLIN))
        static let room = Events(rawValue: UInt32(POLLOUT))
        /// `EPOLLONESHOT`, which Glibc does not export to Swift.
        static let once = Events(rawValue: 1 << 30)
    }

    let set: Int32
    let event: Int32

    init() throws(FabricError) {
        set = lockstep_ready_make()
        event = lockstep_event_make()
        guard set >= 0, event >= 0 else { throw Self.failure(min(set, event)) }
        try watch(event, for: .data)
    }

    deinit {
        for descriptor in [set, event] where descriptor >= 0 { close(descriptor) }
    }

    func watch(_ descriptor: Int32, for events: Events) throws(FabricError) {
        let result = lockstep_ready_watch(set, descriptor, events.rawValue, UInt64(descriptor))
        guard result == 0 else { throw Self.failure(result) }
    }

    func forget(_ descriptor: Int32) { _ = lockstep_ready_watch(set, descriptor, 0, 0) }

    /// Stores the descriptors that are ready within some nanoseconds, and returns their number. A signal ends the wait.
    func wait(for keys: UnsafeMutableBufferPointer<UInt64>, within timeout: Int64) -> Int {
        max(0, Int(lockstep_ready_wait(set, keys.baseAddress, Int32(keys.count), timeout)))
    }

    func raiseEvent() { lockstep_event_raise(event) }

    func clearEvent() { lockstep_event_clear(event) }

    private static func failure(_ result: Int32) -> FabricError {
        .system("A thread cannot wait for its sockets", -result, mend: "Raise the limit on open files of this process.")
    }
}
