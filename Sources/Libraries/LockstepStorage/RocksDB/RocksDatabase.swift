internal import CRocksDB
import Lockstep
import LockstepLog

/// An open RocksDB database with one column family and no write-ahead log. This folder has all calls of RocksDB.
///
/// `@unchecked Sendable`: RocksDB lets any thread use a database and a cache.
final class RocksDatabase: @unchecked Sendable {
    /// The figures that RocksDB keeps of a database.
    enum Property: String {
        case keyCount = "rocksdb.estimate-num-keys"
        case tableBytes = "rocksdb.live-sst-files-size"
        case blobBytes = "rocksdb.live-blob-file-size"
        case blobGarbageBytes = "rocksdb.live-blob-file-garbage-size"
        case blockCacheBytes = "rocksdb.block-cache-usage"
        case pendingCompactionBytes = "rocksdb.estimate-pending-compaction-bytes"
        case runningCompactions = "rocksdb.num-running-compactions"
        case memtableRemovals = "rocksdb.num-deletes-active-mem-table"
        case memtableBytes = "rocksdb.cur-size-active-mem-table"
    }

    /// The blocks of all databases in this process.
    private nonisolated(unsafe) static let cache = rocksdb_cache_create_lru(4 << 20)

    private static let options = [
        // With these two, the files open in RocksDB 7 and 11.
        "compression=kLZ4Compression", "block_based_table_factory={format_version=5;\(indexOptions)}",
        // Compactions do not rewrite large values.
        "enable_blob_files=true", "min_blob_size=4096", "blob_file_size=64M", "blob_compression_type=kLZ4Compression",
        "blob_garbage_collection_force_threshold=0.5",
        "level_compaction_dynamic_level_bytes=true", "max_bytes_for_level_base=64M", "target_file_size_base=32M",
        // A small database takes little memory and disk space.
        "arena_block_size=64K", "allow_fallocate=false", "max_manifest_file_size=4M", "stats_dump_period_sec=0",
        "stats_persist_period_sec=0",
        // The time for opening and closing, and the number of descriptors, do not grow with the data.
        "skip_stats_update_on_db_open=true", "max_open_files=138", "table_cache_numshardbits=2",
        "max_file_opening_threads=1",
        "avoid_flush_during_shutdown=true",
        // The commits of the log wait behind one long flush.
        "bytes_per_sync=1M",
        // The kernel reads ahead of a consumer, and of the reader of a file. It also caches the large values.
        "advise_random_on_open=false",
        // See `RocksManifest`.
        "file_checksum_gen_factory=FileChecksumGenCrc32cFactory",
    ]

    /// Indices and filters grow with the data, so they are read in parts, through the cache.
    private static let indexOptions =
        "filter_policy=bloomfilter:10:false;cache_index_and_filter_blocks=true;index_type=kTwoLevelIndexSearch;partition_filters=true"

    let handle: OpaquePointer?
    private let folder: ScratchFolder

    static func limitCache(toBytes bytes: Int) { rocksdb_cache_set_capacity(cache, bytes) }

    init(in folder: ScratchFolder, isNew: Bool) throws {
        let table = rocksdb_block_based_options_create()
        let defaults = rocksdb_options_create()
        let options = rocksdb_options_create()
        defer {
            rocksdb_options_destroy(options)
            rocksdb_options_destroy(defaults)
            rocksdb_block_based_options_destroy(table)
        }
        rocksdb_block_based_options_set_block_cache(table, Self.cache)
        rocksdb_options_set_block_based_table_factory(defaults, table)
        let text = (Self.options + ["create_if_missing=\(isNew)"]).joined(separator: ";")
        try Self.attempt(in: folder) { rocksdb_get_options_from_string(defaults, text, options, $0) }
        // Debian's RocksDB 7.8.3 has aborted the process in its own logger. Lockstep reports the errors anyway.
        let aboveAllLevels: Int32 = 6
        rocksdb_options_set_info_log_level(options, aboveAllLevels)
        // A scan passes each tombstone, so a file with a dense run of them is compacted at once.
        rocksdb_options_add_compact_on_deletion_collector_factory(options, 8192, 6144)
        handle = try Self.attempt(in: folder) { status in
            OpenDatabases.open { rocksdb_open(options, folder.path, status) }
        }
        self.folder = folder
    }

    deinit { OpenDatabases.close(handle) }

    subscript(property: Property) -> Int {
        var value: UInt64 = 0
        _ = OpenDatabases.call { rocksdb_property_int(handle, property.rawValue, &value) }
        return Int(clamping: value)
    }

    /// Begins to write the memtable to a file. Waits first if an earlier memtable is still being written.
    func beginFlush() throws {
        let options = rocksdb_flushoptions_create()
        defer { rocksdb_flushoptions_destroy(options) }
        rocksdb_flushoptions_set_wait(options, 0)
        try attempt { rocksdb_flush(handle, options, $0) }
    }

    /// Writes the memtable to a file, and links or copies all files into a folder that must not exist.
    func writeCheckpoint(to path: String) throws {
        let checkpoint = try attempt { rocksdb_checkpoint_object_create(handle, $0) }
        defer { rocksdb_checkpoint_object_destroy(checkpoint) }
        try attempt { rocksdb_checkpoint_create(checkpoint, path, 0, $0) }
    }

    /// Lets compactions copy the live values out of the oldest blob files, from none of the files at 0 to all at 1.
    func collectBlobs(inOldest fraction: Double) throws {
        try set("blob_garbage_collection_age_cutoff", to: "\(fraction)")
        try set("enable_blob_garbage_collection", to: "\(fraction > 0)")
    }

    private func set(_ option: UnsafePointer<CChar>, to value: UnsafePointer<CChar>) throws {
        try attempt { rocksdb_set_options(handle, 1, [option], [value], $0) }
    }

    /// Rewrites all tables. It blocks. The next write reports any error.
    func compact() {
        let options = rocksdb_compactoptions_create()
        defer { rocksdb_compactoptions_destroy(options) }
        let forceOptimized: UInt8 = 3
        rocksdb_compactoptions_set_bottommost_level_compaction(options, forceOptimized)
        rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0)
        OpenDatabases.call { rocksdb_compact_range_opt(handle, options, nil, 0, nil, 0) }
    }

    // MARK: - Errors

    typealias Status = UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>

    /// Makes a call of RocksDB, and throws the error that the call leaves in its last argument.
    func attempt<Value>(_ call: (Status) -> Value) throws -> Value { try Self.attempt(in: folder, call) }

    private static func attempt<Value>(in folder: ScratchFolder, _ call: (Status) -> Value) throws -> Value {
        var status: UnsafeMutablePointer<CChar>?
        let value = OpenDatabases.call { call(&status) }
        guard let status else { return value }
        defer { rocksdb_free(status) }
        let text = String(cString: status)
        // The C interface has only the text of an error.
        let lacksResource = ["No space left", "quota exceeded", "Too many open files"].contains { text.contains($0) }
        guard lacksResource else { throw LockstepError(LogError.damaged(folder.path, text)) }
        throw LockstepError(
            .storageFailed,
            "A stored map has failed: \(text). Make room on that disk, or raise the limit on open files, and start again."
        )
    }
}
