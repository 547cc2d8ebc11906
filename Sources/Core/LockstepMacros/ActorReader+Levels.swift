import SwiftSyntax

// Reads an actor's declarations about its level and earlier levels.
extension ActorReader {
    /// Checks that the actor's own level can be read.
    mutating func checkLevel() {
        guard attribute.spelledLevel != nil, let diagnostic = attribute.levelDiagnostic(from: 1) else { return }
        report(diagnostic)
    }

    /// Checks that a mark names no level above that of the actor.
    mutating func checkLevel(of mark: AttributeSyntax?) {
        guard let mark, let level = mark.level, level > actor.level, level >= 2 else { return }
        report(.levelAbove(level, mark, attribute))
    }

    /// Adds a migration, and checks its place.
    mutating func add(_ migration: MigrationDescription, to members: inout Members) {
        members.migrations.append(.element(migration))
        checkLevel(of: migration.attribute)
        if migration.level < migrated { report(.migrationOrder(migration)) }
        migrated = max(migrated, migration.level)
    }
}
