import LockstepLog

/// The last snapshot that a replica has written, as far as the next one needs it to be a delta.
struct SnapshotBase: Sendable {
    /// The limit of a snapshot's layers, which are all open while it is loaded.
    private static let layersMax = 16

    /// The time after which the layers are read again before another delta depends on them.
    private static let checkInterval = Duration.seconds(600)

    let layers: [Snapshot.Layer]
    private var checkAt = checkInterval.deadline
    /// The most elements that the collections have had in any of the layers.
    private var peakCount: Int
    /// The revisions of the properties that are a ``StateCollection``, by name.
    private var revisions: [String: any Sendable] = [:]
    /// The bytes that each of the next snapshots is expected to write.
    let cost: Int

    init(_ snapshot: Snapshot, of state: CapturedState, after former: SnapshotBase?) {
        layers = snapshot.layers
        peakCount = Self.count(in: state)
        if let former, layers.count > 1 {
            checkAt = former.checkAt
            peakCount = max(peakCount, former.peakCount)
        }
        var weight = 0
        var trackedWeight = 0
        for field in state.fields {
            let pieces = field.pieces()?.weight ?? 0
            weight += pieces
            guard let collection = field.collection else { continue }
            revisions[field.name] = collection.revision
            trackedWeight += pieces
        }
        // Deltas follow a whole snapshot, unless a delta was tried in vain or most of the state cannot have any.
        let beginsChain = layers.count == 1 && former?.isFull != false && trackedWeight > weight / 2
        cost = snapshot.top.bytes / (beginsChain ? Self.layersMax : 1)
    }

    /// True if the next snapshot is written whole, because the deltas have reached half of their base.
    private var isFull: Bool {
        layers.count >= Self.layersMax || layers.dropFirst().reduce(0) { $0 + $1.bytes } >= layers[0].bytes / 2
    }

    private static func count(in state: CapturedState) -> Int {
        state.fields.reduce(0) { $0 + ($1.collection?.count ?? 0) }
    }

    var isCheckDue: Bool { now() >= checkAt }

    /// Reads the layers that the next snapshot would depend on, and throws if one is damaged.
    mutating func check(in reader: HistoryReader) throws(LogError) {
        for layer in layers where !isFull { try reader.verify(layer) }
        checkAt = Self.checkInterval.deadline
    }

    /// Returns the collections of a later state that a delta would write as changes; none if a whole snapshot is due.
    func changes(in state: CapturedState) -> [String: CollectionChanges] {
        guard !isFull, Self.count(in: state) >= peakCount / 2 else { return [:] }
        return state.fields.reduce(into: [:]) { changes, field in
            guard let collection = field.collection, let revision = revisions[field.name] else { return }
            changes[field.name] = CollectionChanges(of: collection, since: revision)
        }
    }
}
