import Lockstep

/// The dispatcher's wish for one stage of a launcher.
@Wire
package struct LaunchOrder: Sendable, Hashable, Codable {
    package let stage: Int
    /// The number of workers that the launcher is to have at least.
    package let count: Int
    /// The launcher's workers that are connected. The launcher kills a worker that was connected, and then stays away.
    package let connected: [Int32]
    /// The processes that the launcher is to kill, because they are not needed or hang.
    package let dismissed: [Int32]
}

/// The dispatcher's wishes for a launcher.
@Wire
package struct LaunchOrders: Sendable, Hashable, Codable {
    var stages: [LaunchOrder]
    /// True if every stage of the launcher's version has had a worker, so that the version can replace an older version.
    let isReady: Bool
}
