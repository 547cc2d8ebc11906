import LockstepShards

// Decides which values of a store on disk stay in memory. A command decodes the whole row of its key, so a large container cannot be a row.
// Of a long list or stream, only the two ends stay in memory: see `Paged`.

extension Entry: RowSized {
    var rowBytes: Int? {
        switch value {
        case .string(let bytes): bytes.count
        case .pages(let string): string.count <= RowLimits.bytes ? string.count : nil
        case .list(let list): list.rowBytes
        case .set(let set): set.contents.numbers.packedBytes ?? set.contents.numbers.rowBytes { $0.key.count }
        case .hash(let hash):
            hash.contents.fields.packedBytes ?? hash.contents.fields.rowBytes { $0.key.count + $0.value.value.count }
        case .sortedSet(let set): set.contents.scores.packedBytes ?? set.contents.scores.rowBytes { $0.key.count }
        case .stream(let stream):
            stream.groups.isEmpty && stream.receipts.isEmpty ? stream.entries.rowBytes : nil
        }
    }
}

extension Revision: RowSized {
    var rowBytes: Int? { string?.count ?? 0 }
}

extension Backlog: RowSized {
    var rowBytes: Int? { nil }
}
