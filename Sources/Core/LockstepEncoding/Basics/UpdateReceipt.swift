/// The place of an update in the history of its group, equal on all members.
public struct UpdateReceipt: Sendable, Hashable, Codable {
    /// The update's ``UpdateContext/version``.
    public let version: UInt64
    /// The update's ``UpdateContext/now``. Several updates may have one time.
    public let time: Timestamp

    package init(version: UInt64, time: Timestamp) {
        self.version = version
        self.time = time
    }

    /// Returns the receipt of the update that follows.
    package func next(stamp: Int64) -> UpdateReceipt {
        UpdateReceipt(version: version + 1, time: max(time, Timestamp(nanoseconds: stamp)))
    }
}
