/// The state of a transaction whose call is split.
@Wire
struct SplitProgress: Codable, Sendable {
    let header: [UInt8]
    let rule: [UInt8]
    let parts: SlotBytes
    /// The reports of the slots that the transaction has locked.
    var reports: SlotBytes = [:]
}

/// The part of a split call for which a slot is locked.
@Wire
struct PreparedPart: Codable, Sendable {
    let header: [UInt8]
    var bytes: [UInt8]
    /// True if the decision has come while the slot was arriving.
    var isDecided = false
}

/// A split call for which a shard has asked all slots at once.
@Wire
struct PrepareRound: Codable, Sendable {
    var transaction: CrossShardTransaction
    /// The number of slots that have not answered.
    var awaited: Int
}

/// A request to lock some slots if they are free, and to report on their parts.
@Wire
struct PrepareRequest: Codable, Sendable {
    /// The shard that has the ``PrepareRound``.
    let coordinator: Int
    let ticket: Int64
    let header: [UInt8]
    var parts: SlotBytes
}

extension SlotBytes {
    var byteCount: Int { values.reduce(0) { $0 + $1.count } }

    /// Returns the bytes of some slots.
    func only(_ slots: some Sequence<Int>) -> SlotBytes { slots.reduce(into: [:]) { $0[$1] = self[$1] } }
}
