@testable import LockstepEngine

extension Group {
    /// The version and the time of the group's last update.
    var lastUpdate: UpdateReceipt {
        get async throws { try await channel.lastUpdate(.linearizable, deadline: channel.deadline) }
    }
}
