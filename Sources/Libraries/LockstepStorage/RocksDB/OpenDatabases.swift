internal import CRocksDB
import Glibc
import LockstepLog
import Synchronization

/// The open databases of this process. `exit` destroys RocksDB's globals, so all work of RocksDB must have ended by then.
enum OpenDatabases {
    private enum State {
        case unused
        /// The addresses of the databases.
        case running(Set<UInt>)
        case exiting
    }

    private static let state = Mutex(State.unused)

    static func open(_ open: () -> OpaquePointer?) -> OpaquePointer? {
        var address: UInt = 0
        state.withLock { state in
            switch state {
            case .unused:
                // Each database has at least seven descriptors, and the usual limit is 1,024.
                OpenFiles.raiseLimit()
                address = UInt(bitPattern: open())
                // Registered after the first use, so that it runs before the destructors.
                atexit { OpenDatabases.stopAll() }
                state = .running([address])
            case .running(let others):
                address = UInt(bitPattern: open())
                state = .running(others.union([address]))
            case .exiting: break
            }
        }
        blockIfExiting()
        return OpaquePointer(bitPattern: address)
    }

    static func close(_ database: OpaquePointer?) {
        state.withLock { state in
            guard case .running(let all) = state else { return }
            rocksdb_close(database)
            state = .running(all.subtracting([UInt(bitPattern: database)]))
        }
    }

    /// Keeps a thread from going on with a database that was stopped for the end of the process.
    static func blockIfExiting() {
        while case .exiting = state.withLock({ $0 }) { pause() }
    }

    private static func stopAll() {
        guard case .running(let all) = state.withLock({ exchange(&$0, with: .exiting) }) else { return }
        for database in all.compactMap(OpaquePointer.init(bitPattern:)) {
            rocksdb_cancel_all_background_work(database, 1)
        }
    }
}
