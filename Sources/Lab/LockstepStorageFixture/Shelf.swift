import LockstepStorage

/// Rows whose bytes depend only on their key and their generation, so that a scan can check every byte.
@Replicated
distributed actor Shelf {
    @Wire
    struct Row: Codable {
        let generation: Int
        let bytes: [UInt8]

        /// Makes bytes that cannot be compressed.
        init(key: Int, generation: Int, size: Int) {
            let seed = StableHash.mix(UInt64(key), UInt64(generation))
            self.generation = generation
            bytes = (0..<UInt64(size / 8)).map { StableHash.mix(seed, $0) }.withUnsafeBytes { Array($0) }
        }
    }

    private var rows = StoredMap<Int, Row>()
    /// The sum of all generations. It is in memory, so it differs from the rows if they lack an update or have one twice.
    private var generations = 0

    distributed func add(_ more: [Row], from first: Int) {
        for (key, row) in zip(first..., more) { rows[key] = row }
        generations += more.count
    }

    /// Gives some rows their next generation, and returns the sum of all generations.
    distributed func renew(_ keys: [Int], size: Int) -> Int {
        for key in keys { rows[key] = Row(key: key, generation: (rows[key]?.generation ?? 0) + 1, size: size) }
        generations += keys.count
        return generations
    }

    /// Renews some rows, a few in each update, through timers or through calls of the own group.
    distributed func renewLater(_ keys: Range<Int>, size: Int, byTimer: Bool) {
        let rest = keys.dropFirst(20)
        _ = renew(Array(keys.lowerBound..<rest.lowerBound), size: size)
        guard !rest.isEmpty else { return }
        if byTimer {
            timer(after: .zero).renewLater(rest, size: size, byTimer: true)
        } else {
            call(Shelf.Handle(named: "shelf")).renewLater(rest, size: size, byTimer: false)
        }
    }

    distributed func remove(_ keys: Range<Int>) {
        for key in keys { generations -= rows.removeValue(forKey: key)?.generation ?? 0 }
    }

    @Query distributed func total() -> Int { generations }

    /// Returns the sum of the generations of those rows whose bytes are right.
    @Query
    distributed func check(_ keys: Range<Int>) -> Int {
        rows[keys].reduce(0) { sum, entry in
            let row = entry.value
            let isRight = row.bytes == Row(key: entry.key, generation: row.generation, size: row.bytes.count).bytes
            return sum + (isRight ? row.generation : 0)
        }
    }
}
