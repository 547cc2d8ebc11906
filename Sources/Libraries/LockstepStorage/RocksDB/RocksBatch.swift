internal import CRocksDB

/// Collects writes to a database.
final class RocksBatch {
    private let handle = rocksdb_writebatch_create()
    private let options = rocksdb_writeoptions_create()

    init() { rocksdb_writeoptions_disable_WAL(options, 1) }

    deinit {
        rocksdb_writebatch_destroy(handle)
        rocksdb_writeoptions_destroy(options)
    }

    var byteCount: Int {
        var count = 0
        rocksdb_writebatch_data(handle, &count)
        return count
    }

    func put(_ value: [UInt8], for key: [UInt8]) { rocksdb_writebatch_put(handle, key, key.count, value, value.count) }

    func remove(_ key: [UInt8]) { rocksdb_writebatch_delete(handle, key, key.count) }

    func remove(from start: [UInt8], before end: [UInt8]) {
        rocksdb_writebatch_delete_range(handle, start, start.count, end, end.count)
    }

    /// Applies the writes, and empties the batch.
    func write(to database: RocksDatabase) throws {
        try database.attempt { rocksdb_write(database.handle, options, handle, $0) }
        rocksdb_writebatch_clear(handle)
    }
}
