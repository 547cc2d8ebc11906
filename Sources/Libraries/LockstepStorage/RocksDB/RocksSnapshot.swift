internal import CRocksDB

/// The rows of a database as they were at one moment.
///
/// `@unchecked Sendable`: RocksDB only reads the snapshot and the options.
final class RocksSnapshot: @unchecked Sendable {
    private let database: RocksDatabase
    private let handle: OpaquePointer?
    private let options = rocksdb_readoptions_create()

    init(of database: RocksDatabase) {
        self.database = database
        handle = OpenDatabases.call { rocksdb_create_snapshot(database.handle) }
        rocksdb_readoptions_set_snapshot(options, handle)
    }

    deinit {
        rocksdb_readoptions_destroy(options)
        OpenDatabases.call { rocksdb_release_snapshot(database.handle, handle) }
    }

    func value(for key: [UInt8]) throws -> [UInt8]? {
        let value = try database.attempt { rocksdb_get_pinned(database.handle, options, key, key.count, $0) }
        guard let value else { return nil }
        defer { rocksdb_pinnableslice_destroy(value) }
        return copyBytes { rocksdb_pinnableslice_value(value, &$0) }
    }

    /// Walks over a range of the rows, on one thread.
    final class Cursor {
        private let snapshot: RocksSnapshot
        private let isReversed: Bool
        private let options = rocksdb_readoptions_create()
        /// The two bounds, which RocksDB does not copy.
        private let bounds: UnsafeMutableRawPointer
        private let handle: OpaquePointer?
        private var hasBegun = false

        init(in snapshot: RocksSnapshot, from start: [UInt8], before end: [UInt8], isReversed: Bool) {
            self.snapshot = snapshot
            self.isReversed = isReversed
            bounds = .allocate(byteCount: start.count + end.count, alignment: 1)
            bounds.copyMemory(from: start + end, byteCount: start.count + end.count)
            rocksdb_readoptions_set_snapshot(options, snapshot.handle)
            rocksdb_readoptions_set_iterate_lower_bound(options, bounds, start.count)
            rocksdb_readoptions_set_iterate_upper_bound(options, bounds + start.count, end.count)
            handle = OpenDatabases.call { [options] in rocksdb_create_iterator(snapshot.database.handle, options) }
        }

        deinit {
            OpenDatabases.call { rocksdb_iter_destroy(handle) }
            rocksdb_readoptions_destroy(options)
            bounds.deallocate()
        }

        /// Returns the next row; nil after the last row.
        func next() throws -> (key: [UInt8], value: [UInt8])? {
            try snapshot.database.attempt { status in
                if !exchange(&hasBegun, with: true) {
                    if isReversed { rocksdb_iter_seek_to_last(handle) } else { rocksdb_iter_seek_to_first(handle) }
                } else if rocksdb_iter_valid(handle) != 0 {
                    if isReversed { rocksdb_iter_prev(handle) } else { rocksdb_iter_next(handle) }
                }
                // An error looks like the end of the rows.
                rocksdb_iter_get_error(handle, status)
            }
            guard rocksdb_iter_valid(handle) != 0 else { return nil }
            return (copyBytes { rocksdb_iter_key(handle, &$0) }, copyBytes { rocksdb_iter_value(handle, &$0) })
        }
    }
}

private func copyBytes(_ lend: (_ count: inout Int) -> UnsafePointer<CChar>?) -> [UInt8] {
    var count = 0
    let start = lend(&count)
    return Array(UnsafeRawBufferPointer(start: start, count: count))
}
