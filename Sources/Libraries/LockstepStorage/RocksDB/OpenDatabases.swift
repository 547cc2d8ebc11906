internal import CRocksDB
import Glibc
import LockstepLog
import Synchronization

/// The open databases of this process. `exit` destroys RocksDB's globals, so all work of RocksDB must have ended by then.
enum OpenDatabases {
    /// The longest time for which `exit` waits for the calls in progress. Only a stuck disk takes that long.
    private static let exitDelayMax = Duration.seconds(10)
    private static let pauseMicroseconds: UInt32 = 1000

    /// The addresses of the databases; nil before the first database is opened.
    private static let addresses = Mutex<Set<UInt>?>(nil)
    private static let callsInProgress = Atomic(0)
    private static let isExiting = Atomic(false)

    /// Makes a call of a database. `exit` waits for the call. Once the process exits, this function never returns.
    static func call<Value>(_ body: () -> Value) -> Value {
        callsInProgress.add(1, ordering: .sequentiallyConsistent)
        let value = isExiting.load(ordering: .sequentiallyConsistent) ? nil : Optional(body())
        callsInProgress.subtract(1, ordering: .sequentiallyConsistent)
        if let value, !isExiting.load(ordering: .sequentiallyConsistent) { return value }
        while true { pause() }
    }

    /// Opens a database, within a ``call(_:)``.
    static func open(_ open: () -> OpaquePointer?) -> OpaquePointer? {
        let address = addresses.withLock { addresses in
            let isFirst = addresses == nil
            // Each database has at least seven descriptors, and the usual limit is 1,024.
            if isFirst { OpenFiles.raiseLimit() }
            let address = UInt(bitPattern: open())
            // Registered after the first use, so that it runs before the destructors.
            if isFirst { atexit { OpenDatabases.stopAll() } }
            addresses = (addresses ?? []).union([address])
            return address
        }
        return OpaquePointer(bitPattern: address)
    }

    static func close(_ database: OpaquePointer?) {
        addresses.withLock { addresses in
            guard !isExiting.load(ordering: .sequentiallyConsistent) else { return }
            rocksdb_close(database)
            addresses?.remove(UInt(bitPattern: database))
        }
    }

    private static func stopAll() {
        isExiting.store(true, ordering: .sequentiallyConsistent)
        // This ends a long compaction, for which a call may wait.
        cancelBackgroundWork()
        let deadline = ContinuousClock.now + exitDelayMax
        while callsInProgress.load(ordering: .sequentiallyConsistent) > 0, .now < deadline { usleep(pauseMicroseconds) }
        // One of those calls may have opened a database.
        cancelBackgroundWork()
    }

    private static func cancelBackgroundWork() {
        for address in addresses.withLock({ $0 ?? [] }) {
            if let database = OpaquePointer(bitPattern: address) { rocksdb_cancel_all_background_work(database, 1) }
        }
    }
}
