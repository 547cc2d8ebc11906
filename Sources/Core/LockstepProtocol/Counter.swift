/// The tag on the counters and records of one view, so that no reader mistakes an old one for new.
package struct ViewTag: Hashable, Sendable {
    /// Never 0, so that zeroed memory has no tag. Views that are 65,535 apart share one.
    let bits: UInt64
    /// False if words with any tag count, to test that a simulation notices.
    private(set) var isChecked = true

    package init(view number: UInt64) { bits = number % 65_535 + 1 }

    /// This tag with checking turned off, so that every word counts.
    var unchecked: ViewTag {
        var tag = self
        tag.isChecked = false
        return tag
    }
}

/// A counter in shared memory: one word of 8 bytes, 16 bits of view tag over 48 bits of count.
package enum Counter {
    /// The largest count. A view that nears it has to change.
    package static let countMax: UInt64 = (1 << 48) - 1

    @inline(__always)
    static func pack(_ count: UInt64, _ tag: ViewTag) -> UInt64 {
        precondition(count <= countMax, "a view must change before its counters run out")
        return tag.bits << 48 | count
    }

    /// The count, or nil if the word is of another view.
    @inline(__always)
    static func unpack(_ word: UInt64, _ tag: ViewTag) -> UInt64? {
        word >> 48 == tag.bits || !tag.isChecked ? word & countMax : nil
    }
}

/// The counters of one member in one group, which only the member writes: a cache line that others poll, and two that they read
/// now and then.
package enum CounterRow {
    package static let size = 192
    /// The size of a cache line. The first is polled, and pushed to other hosts.
    package static let alignment = 64

    /// Rounds that the member has filled, with messages or with nothing.
    static let sent = 0
    /// The longest gap-free prefix of the total order that the member holds.
    static let received = 8
    /// The entries of a durable group that the member has marked on its disk. Only a thin holder set uses this word.
    static let marked = 16
    /// The prefix whose ring bytes the member no longer needs.
    static let released = 24
    /// The round after the member's last message: a hint that tells messages from nulls without reading the ring.
    static let messagesBelow = 32
    /// The ``CanaryStep`` of the canary; at another member, the last step of an announcing canary that it has seen.
    /// A durable group has no canary, and counts the entries on the member's disk here.
    static let canaryStep = 40
    /// The number of times that the member has become patient or has ceased to be. It is odd while the member is patient.
    static let patience = 48
    /// One more than the position that the canary runs, 0 between two batches. It is written for each message, and read when a
    /// view ends, like ``survived``.
    static let running = 64
    /// The prefix that the canary has run.
    static let survived = 72
    /// 1 once the member has wedged the view, in a group with a canary.
    static let wedged = 128
}
