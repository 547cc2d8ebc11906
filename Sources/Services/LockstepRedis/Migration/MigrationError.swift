/// The reason why an import or an export has ended.
struct MigrationError: Error, CustomStringConvertible {
    let description: String
    /// True if another connection to the primary may succeed.
    let isOfLink: Bool

    init(_ description: String, isOfLink: Bool = false) {
        self.description = description
        self.isOfLink = isOfLink
    }
}
