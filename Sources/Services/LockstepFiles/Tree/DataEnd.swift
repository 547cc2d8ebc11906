import Lockstep

/// The offset at which a search for a hole has stopped.
@Wire
package struct DataEnd: Codable, Sendable {
    package let offset: Int
    /// True if a hole begins at the offset, or the file ends there. Otherwise the search has to continue.
    package let isHole: Bool
}
