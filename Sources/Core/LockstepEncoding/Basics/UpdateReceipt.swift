/// The place of an update in the history of its group, equal on all members.
package struct UpdateReceipt: Sendable, Hashable, Codable {
    /// The update's ``UpdateContext/version``.
    package let version: UInt64
    /// The update's ``UpdateContext/now``. Several updates may have one time.
    package let time: Timestamp

    package init(version: UInt64, time: Timestamp) {
        self.version = version
        self.time = time
    }
}
