extension HistoryReader {
    /// Reads every snapshot and every entry that is kept, and returns the damage.
    package func findDamage() throws -> [LogError] {
        var damage: [LogError] = []
        func check(_ read: () throws -> Void) throws {
            do { try read() } catch LogError.damaged(let path, let reason) { damage.append(.damaged(path, reason)) }
        }
        func missing(behind position: LogPosition) -> LogError {
            .damaged(
                "\(disk.path)/\(history.extents.last?.segment.file ?? "manifest-a")",
                "entries are missing behind version \(position.version)")
        }
        var seen: Set<Snapshot.Layer> = []
        for (snapshot, end) in zip(history.snapshots, history.snapshots.dropFirst().map(\.position) + [history.end]) {
            for layer in snapshot.layers where seen.insert(layer).inserted { try check { try verify(layer) } }
            try check {
                var position = snapshot.position
                try forEachRecord(from: position.index, to: end.index) { position = $0.end }
                guard position == end else { throw missing(behind: position) }
            }
        }
        for file in Set(history.snapshots.flatMap(\.databaseFiles)).sorted(by: { $0.file < $1.file }) {
            try check { try verify(file) }
        }
        if history.isDamaged { damage.append(missing(behind: history.end)) }
        // The entries behind several snapshots may lie in one damaged file.
        return damage.indices.filter { !damage[..<$0].contains(damage[$0]) }.map { damage[$0] }
    }

    /// Returns the position with an index; nil if the history does not keep it.
    package func position(atIndex index: UInt64) throws -> LogPosition? {
        guard let first = history.snapshots.first?.position, first.index <= index else { return nil }
        guard index > first.index else { return first }
        var position: LogPosition?
        try forEachRecord(from: index - 1, to: index) { position = $0.end }
        return position
    }
}
