import Lockstep

/// The settings in which a canary works differently.
enum CanarySetting: CaseIterable, Codable {
    case oneHost, betweenHosts, dedicatedThread

    var options: GroupOptions {
        var options = GroupOptions()
        options.usesCanary = true
        if self == .dedicatedThread { options.execution = .dedicatedThread }
        return options
    }

    var cluster: ClusterFixture {
        ClusterFixture(size: 3, seeds: self == .betweenHosts ? NodeAddress.free(3) : [], failureTimeout: .seconds(2))
    }
}
