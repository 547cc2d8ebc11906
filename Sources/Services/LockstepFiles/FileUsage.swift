import Lockstep

/// The space that a set of files takes.
@Wire
public struct FileUsage: Codable, Sendable, Hashable {
    /// The most bytes that the files may take.
    public let capacity: Int
    /// The bytes of all contents, and ``bytesPerName`` for each name.
    public let usedBytes: Int
    /// The number of files, directories and links.
    public let fileCount: Int

    /// The bytes that each name counts, which is about the space that it takes.
    public static let bytesPerName = 512
}
