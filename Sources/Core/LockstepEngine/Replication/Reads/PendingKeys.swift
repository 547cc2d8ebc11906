/// The keys that a replica's pending updates may change. These updates are on its disk, so other replicas may have run them.
package struct PendingKeys {
    /// The size of the table below which old marks are not worth a search.
    private static let countAtFirstSweep = 1024

    /// The log index of the last update that may change each key, by the key's position.
    private var indices: [UInt64: UInt64] = [:]
    /// The log index of the last update that may change any key.
    private var ofAllKeys: UInt64 = 0
    /// The time of the last pending update.
    package internal(set) var time = Timestamp(nanoseconds: 0)
    private var applied: UInt64 = 0
    private var countAtNextSweep = countAtFirstSweep

    /// Marks the keys of an update; nil stands for all keys.
    mutating func mark(_ keys: [UInt64]?, until index: UInt64) {
        guard let keys else { return ofAllKeys = index }
        for key in keys { indices[key] = index }
    }

    /// Ends the marks of the updates that the replica has run.
    mutating func noteApplied(_ index: UInt64) {
        applied = index
        guard indices.count >= countAtNextSweep else { return }
        indices = indices.filter { $0.value > index }
        countAtNextSweep = max(2 * indices.count, Self.countAtFirstSweep)
    }

    var containsAll: Bool { ofAllKeys > applied }

    package func contains(_ key: UInt64) -> Bool { containsAll || indices[key, default: 0] > applied }
}

/// The part of a shard that knows which keys a call may use.
package protocol KeyFinder: AnyObject {
    /// Returns the positions of all keys that a call may read or change; nil if the call may use other state too. No method runs.
    ///
    /// - Parameter deliver: Passes the call to the actor's generated code, which decodes the keys.
    func keys(of call: inout Delivery, deliver: (inout Delivery) -> Void) -> [UInt64]?

    /// True if the actor's queries stay right with the context of an earlier update.
    var toleratesEarlierContext: Bool { get }
}
