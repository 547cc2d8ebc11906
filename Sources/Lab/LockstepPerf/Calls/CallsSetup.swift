import ArgumentParser

/// The way in which a member makes its calls.
enum CallMode: String, ExpressibleByArgument, CaseIterable {
    /// Many calls are in flight at once.
    case pipelined
    /// Each call waits for the result of the previous one.
    case awaited
}

/// The options of a measurement of calls, as the parent passes them to the members.
struct CallsSetup: Equatable {
    var members: Int
    var callers: Int
    var mode: CallMode
    var caller: CallerPlace
    var seconds: Double
    var pollers = 1
    var fabric = PerfFabric.sharedMemory
    /// True to measure the cost of ``GroupOptions/usesCanary``.
    var usesCanary = false

    /// The setup as a member's command-line arguments.
    var arguments: [String] {
        [
            "--callers", "\(callers)", "--mode", mode.rawValue, "--caller", caller.rawValue, "--seconds", "\(seconds)",
            "--pollers", "\(pollers)",
        ] + (usesCanary ? ["--canary"] : [])
    }

    /// The number of calls that a pipelined caller has in flight.
    static let inFlight = 2048

    /// The number of calls that one member has in flight.
    var callsAtOnce: Int { mode == .pipelined ? Self.inFlight : 1 }

    /// The setup of the raw messages that calls are compared with: as many senders, which send in the same way.
    var raw: MulticastSetup {
        MulticastSetup(
            members: members, senders: callers, size: 100, seconds: seconds, groups: 1, order: .total,
            ringBytes: 1 << 20, pollers: pollers, fabric: fabric, areSingle: true
        )
    }
}
