/// The variables of an actor by key. The comparison of types cannot judge them, because each is an optional field of one struct.
package struct ActorVariables: Sendable, Hashable, Codable {
    package var names: [KeyedMapNames] = []
    /// A hash of each initial value. A former name has the value that `down` makes of the present initial value.
    package var initialValues: [String: UInt64] = [:]

    /// The level in the `@Since` of each variable that has one.
    package var firstLevels: [String: Int] = [:]

    package init() {}

    /// Returns the names of the variables that keep their values at a level.
    package func names(at level: Int) -> Set<String> {
        Set(names.map(\.current).filter { firstLevels[$0, default: 1] <= level })
    }

    /// Returns a variable that an earlier release of a level lacks, and that would keep its value beside that release.
    func unmarkedAddition(to old: ActorVariables, at level: Int) -> String? {
        let known = Set(old.names.map(\.current))
        return names.first { known.isDisjoint(with: $0.all) && firstLevels[$0.current, default: 1] <= level }?.current
    }

    /// Returns the reason why these variables would not keep the values of an earlier release; nil if they keep them.
    func loss(since old: ActorVariables, at level: Int, here: String, there: String) -> String? {
        let stored = Set(old.names.map(\.current))
        for variable in names {
            let expected = variable.name(at: level)
            guard let found = stored.intersection(variable.all).subtracting([expected]).min() else { continue }
            return """
                at level \(level) a variable is "\(found)" on \(there), and "\(expected)" on \(here); give `@Migrated` the level \
                of the first release that has the new name
                """
        }
        if let removed = stored.subtracting(names.flatMap(\.all)).min(),
            let added = names.first(where: { stored.isDisjoint(with: $0.all) })
        {
            return """
                the variable "\(removed)" is only on \(there) and "\(added.current)" is only on \(here), so its values would be \
                lost; use `@Renamed(from:)` or `@Migrated`, or remove the variable in a release that adds none
                """
        }
        // An actor in its initial state is not stored, and a log is replayed from that state.
        for name in stored.sorted() where initialValues[name] != nil && initialValues[name] != old.initialValues[name] {
            return """
                the variable "\(name)" has another initial value on \(here) than on \(there), which would change existing actors; \
                keep the initial value, and set the new value in an update
                """
        }
        return nil
    }
}
