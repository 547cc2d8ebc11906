/// The effects that the members of a fleet have done outside, for the updates that asked for them.
struct FleetEffects {
    /// The number of updates per effect, for a caller that makes queries.
    static let updatesPerEffect: UInt64 = 64

    /// The updates, by the version that identifies an effect.
    private var updates: [UInt64: FleetUpdate] = [:]
    private var done: Set<FleetUpdate> = []
    /// The violation, if two effects have the same identity.
    private(set) var violation: String?

    /// A member has done an effect. Another may have done it before, under the same identity.
    mutating func note(_ update: FleetUpdate, version: UInt64) {
        done.insert(update)
        let known = updates.updateValue(update, forKey: version) ?? update
        if known != update { violation = violation ?? "The effects of two updates have the same version, \(version)." }
    }

    mutating func add(_ other: FleetEffects) {
        for (version, update) in other.updates { note(update, version: version) }
        violation = violation ?? other.violation
    }

    /// The updates whose effects were asked for and not done.
    ///
    /// - Parameter callers: Each caller's last acknowledged update. The caller made it after its earlier effects were
    ///   accepted.
    func missing(of callers: [(caller: UInt64, sequence: UInt64)]) -> [FleetUpdate] {
        callers.flatMap { caller, sequence -> [FleetUpdate] in
            guard FleetLoad.makesQueries(caller), sequence > Self.updatesPerEffect else { return [] }
            return stride(from: Self.updatesPerEffect, to: sequence, by: Int(Self.updatesPerEffect))
                .map { FleetUpdate(caller: caller, sequence: $0) }.filter { !done.contains($0) }
        }
    }
}
