@_spi(Services) import LockstepShards

/// The copies of a shard's keys that exports read. A copy shares its memory with the keys that have not changed since.
///
/// The copies are no replicated state: a replica that lacks a copy only fails that export.
final class FrozenKeys {
    /// The time without a read after which a copy is dropped, because its export has died or reads another replica.
    private static let lifetime = Duration.seconds(60)
    private static let copiesMax = 8

    /// The place of an export in a copy.
    @Wire
    struct Cursor: Codable, Sendable {
        var database = 0
        /// The number of the database's keys that were read, and that of the next key's elements.
        var rank = 0
        var offset = 0
    }

    /// The slots that a shard has frozen.
    @Wire
    struct Extent: Codable, Sendable {
        let shard: Int
        let slots: Range<Int>
    }

    @Wire
    struct Page: Codable, Sendable {
        var parts: [KeyRecord] = []
        /// Nil after the last page.
        var next: Cursor?
    }

    private struct Copy {
        let databases: [KeyedMap<ByteString, Entry>]
        let pages: KeyedMap<PageKey, ValuePage>
        let indices: [Range<ReplicatedIndex>]
        var lastUse = ContinuousClock.now
    }

    private var copies: [UInt64: Copy] = [:]

    func freeze(_ keys: Keyspace, in slots: Range<Int>, as export: UInt64) {
        if copies.count == Self.copiesMax, let idlest = copies.min(by: { $0.value.lastUse < $1.value.lastUse }) {
            thaw(idlest.key)
        }
        let indices = keys.state.databases.indices.map { keys.inDatabase($0) { keys.indices(in: slots) } }
        copies[export] = Copy(databases: keys.state.databases, pages: keys.state.pages, indices: indices)
    }

    func thaw(_ export: UInt64) { copies[export] = nil }

    func dropIdleCopies() {
        if !copies.isEmpty { copies = copies.filter { .now < $0.value.lastUse + Self.lifetime } }
    }

    /// Returns nil if this replica lacks the copy, or cannot read the pages of a long value any more.
    func page(of export: UInt64, at start: Cursor, _ local: LocalKeys) -> Page? {
        copies[export]?.lastUse = .now
        guard let copy = copies[export], min(start.database, start.rank, start.offset) >= 0 else { return nil }
        var page = Page()
        var cursor = start
        var size = 0
        let reader = Keyspace()
        while cursor.database < Key.databaseCount {
            let rest = copy.indices[cursor.database].dropFirst(cursor.rank)
            for (name, entry) in copy.databases[cursor.database].entries(from: rest.lowerBound).prefix(rest.count) {
                var record = KeyRecord(
                    key: Key(name, in: cursor.database), value: entry.value, deadline: entry.deadline)
                if entry.value.hasPages {
                    guard local.contains(name.keyPosition) else { return nil }
                    record.value.pageSource = PageSource(of: record.key, in: reader, frozen: copy.pages)
                }
                let (part, bytes, next) = record.part(from: cursor.offset)
                guard !reader.lacksPage else { return nil }
                page.parts.append(part)
                size += bytes
                cursor.offset = next ?? 0
                if next == nil { cursor.rank += 1 }
                if size >= KeyRecord.partBytes { return Page(parts: page.parts, next: cursor) }
            }
            cursor = Cursor(database: cursor.database + 1)
        }
        return page
    }
}
