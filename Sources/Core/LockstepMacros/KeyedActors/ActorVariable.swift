import SwiftSyntax

/// A variable of an actor by key. Each key has a value of its own.
struct ActorVariable {
    let property: PropertyDescription
    /// The type annotation and the initial value, as spelled.
    let declaration: String
    /// The level from which the variable keeps its value; nil if it always does.
    let since: Int?
    let isIndexed: Bool

    init(_ property: PropertyDescription, _ binding: PatternBindingSyntax, _ attributes: AttributeListSyntax) {
        self.property = property
        since = attributes.since
        isIndexed = attributes.has("Indexed")
        declaration =
            (binding.typeAnnotation?.trimmedDescription ?? "")
            + (binding.initializer?.trimmedDescription ?? "").afterSpace
    }

    /// The name of the variable's field in the generated struct. The variable's own name could hide a name in an initial value.
    var field: String { "field\(property.index)" }

    /// Returns the first migration above a level, which has the variable's name and type at that level; nil if the variable has its
    /// present form there.
    func formerForm(at level: Int) -> MigratedDescription? { property.migrations.last { $0.level > level } }
}
