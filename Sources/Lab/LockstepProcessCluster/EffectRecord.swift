/// The effects that the members of a process cluster have done outside, for the updates that asked for them.
struct EffectRecord {
    /// The number of updates per effect, for a caller that makes queries.
    static let updatesPerEffect: UInt64 = 64

    /// The updates, by the version that identifies an effect.
    private var updates: [UInt64: CallerUpdate] = [:]
    private var done: Set<CallerUpdate> = []
    /// The violation, if two effects have the same identity.
    private(set) var violation: String?

    /// A member has done an effect. Another may have done it before, under the same identity.
    mutating func note(_ update: CallerUpdate, version: UInt64) {
        done.insert(update)
        let known = updates.updateValue(update, forKey: version) ?? update
        if known != update { violation = violation ?? "The effects of two updates have the same version, \(version)." }
    }

    mutating func add(_ other: EffectRecord) {
        for (version, update) in other.updates { note(update, version: version) }
        violation = violation ?? other.violation
    }

    /// The updates whose effects were asked for and not done.
    ///
    /// - Parameter callers: Each caller's last acknowledged update. The caller made it after its earlier effects were
    ///   accepted.
    func missing(of callers: [(caller: UInt64, sequence: UInt64)]) -> [CallerUpdate] {
        callers.flatMap { caller, sequence -> [CallerUpdate] in
            guard CallerLoad.makesQueries(caller), sequence > Self.updatesPerEffect else { return [] }
            return stride(from: Self.updatesPerEffect, to: sequence, by: Int(Self.updatesPerEffect))
                .map { CallerUpdate(caller: caller, sequence: $0) }.filter { !done.contains($0) }
        }
    }
}
