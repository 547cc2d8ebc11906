import SwiftSyntax

/// A stored property of the actor.
struct PropertyDescription {
    /// The name as spelled, perhaps in backticks.
    let name: String
    /// The name in earlier releases, if it was another one.
    let oldName: String?
    /// The property's index, which names its value before the value is assigned.
    let index: Int
    /// The property's source location, if known.
    let place: SourcePlace?
    /// True of a `let`.
    let isConstant: Bool
    /// True if assigning it runs code of the user's.
    let isObserved: Bool
    let isKeyedMap: Bool
    /// The migrations of the property, the latest first.
    let migrations: [MigratedDescription]
    /// The key type of a keyed map, as spelled.
    var keyType: String?

    /// True if the property takes back its own changes.
    var hasUndoLog: Bool { isKeyedMap && !isConstant }

    /// The name in snapshots: that of the earliest release.
    var storedName: String { oldName ?? name.withoutBackticks }

    /// The name in snapshots, as a string literal.
    var label: String { storedName.quoted }
}
