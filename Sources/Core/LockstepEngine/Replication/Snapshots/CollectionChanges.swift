/// A collection as a delta has it: the elements that have changed, and references to the others in the layer below.
///
/// The encoding alternates between two parts until the collection is complete. The first is a count and that many elements. The
/// second is the length of an ``UnchangedRun``, and the key of its first element; in an array, the former offset. So the layers can be
/// merged without the types of the elements.
struct CollectionChanges {
    private let collection: any StateCollection
    private let runs: [UnchangedRun]

    /// Returns nil if the changes are unknown, or if they exceed half of the elements.
    init?<Collection: StateCollection>(of collection: Collection, since revision: any Sendable) {
        guard let revision = revision as? Collection.Revision, let runs = collection.unchangedRuns(since: revision),
            runs.reduce(0, { $0 + $1.offsets.count }) > collection.count / 2
        else { return nil }
        self.collection = collection
        self.runs = runs
    }

    func write(to chunks: inout StateChunkWriter) throws { try write(collection, to: &chunks) }

    private func write<Collection: StateCollection>(_ collection: Collection, to chunks: inout StateChunkWriter) throws
    {
        func write(_ offsets: Range<Int>) throws {
            try chunks.write { offsets.count.write(to: &$0) }
            try chunks.write(each: offsets, weighing: 0) { try Collection.write(collection.element(at: $1), to: &$0) }
        }
        var next = 0
        for run in runs {
            let first = run.offsets.lowerBound
            try write(next..<first)
            try chunks.write { writer in
                run.offsets.count.write(to: &writer)
                try writer.write(Collection.key(of: collection.element(at: first), at: run.formerOffset ?? first))
            }
            next = run.offsets.upperBound
        }
        if next < collection.count { try write(next..<collection.count) }
    }
}
