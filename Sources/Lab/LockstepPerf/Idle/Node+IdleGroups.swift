@_spi(RawGroups) import Lockstep

extension Node {
    /// Hosts groups that nothing is sent to.
    func hostIdleGroups(_ count: Int) async throws {
        var options = GroupOptions()
        options.ringBytes = PerfLimits.idleRingBytes
        for number in 0..<count {
            _ = try await hostRaw(GroupID("idle-\(number)"), options: options) { IdleReceiver() }
        }
    }
}

private struct IdleReceiver: RawReceiver {
    mutating func receive(_ message: RawMessage, _ bytes: RawSpan) {}
}
