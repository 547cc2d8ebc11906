import LockstepFabric

/// The member of a group that runs each message before the others, so that a message at which a process ends costs one process.
///
/// `docs/internals/membership.md` has the rules. The models `canary.pml` and `announcements.pml` check them.
package struct Canary: Sendable {
    /// The member's place in the group.
    package let place: Int
    /// True if the canary announces each message, and runs it when all members have echoed the announcement. False if it only notes
    /// the message in its memory, which the members of one host can read after its process has ended.
    package let announces: Bool

    package init(place: Int, announces: Bool) {
        self.place = place
        self.announces = announces
    }
}

/// The progress of a canary as one growing counter: twice the position below which it has survived all messages, plus 1 if it has
/// announced the message at that position.
struct CanaryStep {
    let count: UInt64

    init(count: UInt64) { self.count = count }

    init(survived position: UInt64) { count = 2 * position }

    init(announcing position: UInt64) { count = 2 * position + 1 }

    /// The canary has survived all messages below this position.
    var survived: UInt64 { count / 2 }

    /// The canary has announced all messages below this position.
    var announced: UInt64 { (count + 1) / 2 }
}

/// The word in which a canary notes the position that it runs, so that it can be read there when its process has ended.
package struct RunningMark: Sendable {
    let region: Region
    let offset: Int
    let tag: ViewTag

    /// Notes that a message is about to run.
    @inline(__always)
    package func set(_ position: UInt64) { region.storeReleasing(Counter.pack(position + 1, tag), at: offset) }

    func clear() { region.storeReleasing(Counter.pack(0, tag), at: offset) }
}
