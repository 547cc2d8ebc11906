@_spi(Services) import Lockstep

/// The holds that an earlier cluster may have granted. A new history of coordination does not know them, and has to wait for their end.
package enum EarlierHolds: Sendable {
    /// All holders run on this host, whose kernel shows them.
    case onThisHost(cluster: String)
    /// Holders may run on any host, and keep a hold for at most this long. A client's session must be no longer than `sessionLimit`.
    case anywhere(longest: Duration, sessionLimit: Duration)

    private static let pause = Duration.milliseconds(20)

    init(on node: Node, grace: Duration, sessionLimit: Duration) {
        let configuration = node.configuration
        if configuration.seeds.allSatisfy({ $0.host.hasPrefix("127.") || ["::1", "localhost"].contains($0.host) }) {
            self = .onThisHost(cluster: configuration.cluster)
        } else {
            self = .anywhere(longest: max(grace, sessionLimit), sessionLimit: sessionLimit)
        }
    }

    var sessionLimit: Duration? { if case .anywhere(_, let limit) = self { limit } else { nil } }

    /// The time for which a hold may still last, if the new cluster has granted none.
    var remainingTime: Duration {
        switch self {
        case .onThisHost(let cluster): HoldWatch.longestHoldOnThisHost(in: cluster) ?? .zero
        case .anywhere(let longest, _): longest
        }
    }

    /// Returns when all holds have ended.
    func waitOut() async throws {
        guard case .onThisHost = self else { return try await LocalClock.sleep(for: remainingTime) }
        let deadline = remainingTime.deadline
        while remainingTime > .zero, LocalClock.now < deadline { try await LocalClock.sleep(for: Self.pause) }
    }
}
