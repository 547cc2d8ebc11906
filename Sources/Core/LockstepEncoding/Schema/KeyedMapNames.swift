/// The names that one `KeyedMap` has had in the releases of its actor.
///
/// Each migration gives the map a new name, so the name under which an entry is saved or sent says which form the entry has.
package struct KeyedMapNames: Sendable, Hashable, Codable {
    /// A name that a migration has replaced.
    package struct Former: Sendable, Hashable, Codable {
        package let name: String
        /// The first level at which the map has the next name.
        package let level: Int
        /// True if the migration can turn a new value back into an old value.
        package let isReversible: Bool

        package init(_ name: String, before level: Int, isReversible: Bool) {
            self.name = name
            self.level = level
            self.isReversible = isReversible
        }
    }

    package let current: String
    /// The earlier names, the oldest first.
    package let former: [Former]
    /// The positions of some sample keys, by a hash of each key's encoding. They show whether two releases place keys alike.
    let samplePositions: [String: UInt64]

    package init(_ current: String, former: [Former], samplePositions: [String: UInt64] = [:]) {
        self.samplePositions = samplePositions
        self.current = current
        self.former = former
    }

    var all: [String] { former.map(\.name) + [current] }

    /// Returns the map's name in the release of a level.
    func name(at level: Int) -> String { former.first { $0.level > level }?.name ?? current }
}
