import Lockstep

extension NodeStatus.GaugeTable {
    static func storage(of database: RocksDatabase, _ cache: RowCache, scannedRows: Int, writeTime: Duration) -> Self {
        let rows = cache.figures
        var table = Self(
            "Rows on disk", labels: [],
            columns: [
                Column(
                    "lockstep_storage_file_bytes", heading: "Files",
                    help: "The size of the files with the present rows."),
                Column(
                    "lockstep_storage_garbage_bytes", heading: "Garbage",
                    help: "The size of the removed large values that the files still hold."),
                Column(
                    "lockstep_storage_pending_compaction_bytes", heading: "To compact",
                    help: "The bytes that compactions have yet to rewrite."),
                Column(
                    "lockstep_storage_running_compactions", heading: "Compactions",
                    help: "The compactions that are running."),
                Column(
                    "lockstep_storage_block_cache_bytes", heading: "Block cache",
                    help: "The size of the cache of blocks, which all groups of the process share."),
                Column(
                    "lockstep_storage_row_cache_bytes", heading: "Row cache", help: "The size of the cache of rows."),
                Column(
                    "lockstep_storage_row_cache_hits_total", heading: "Hits",
                    help: "The lookups that the cache of rows has answered."),
                Column(
                    "lockstep_storage_row_cache_misses_total", heading: "Misses",
                    help: "The lookups that RocksDB has answered."),
                Column(
                    "lockstep_storage_scanned_rows_total", heading: "Scanned",
                    help: "The rows that scans have read from RocksDB."),
                Column(
                    "lockstep_storage_write_seconds_total", heading: "Writing",
                    help: "The time that the actor has spent on writing rows, or on waiting for compactions."),
            ])
        let counts: [Int] = [
            database[.tableBytes] + database[.blobBytes], database[.blobGarbageBytes],
            database[.pendingCompactionBytes], database[.runningCompactions], database[.blockCacheBytes], rows.bytes,
            rows.hits, rows.misses, scannedRows,
        ]
        table.add([], values: counts.map(Double.init) + [writeTime / .seconds(1)])
        return table
    }
}
