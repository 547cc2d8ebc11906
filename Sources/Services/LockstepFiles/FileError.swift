import Lockstep

/// An error of a file operation, which has changed nothing. Failures of the cluster are reported as `LockstepError`.
@Wire
public struct FileError: Error, Codable, Sendable, Hashable, CustomStringConvertible {
    /// The cause of an error. Each case names the error number that a mount reports.
    @Wire
    public enum Code: Codable, Sendable, Hashable {
        /// The file, or a directory on its path, does not exist (`ENOENT`).
        case notFound
        /// The name is taken (`EEXIST`).
        case exists
        /// The path uses a file as a directory (`ENOTDIR`).
        case notDirectory
        /// The operation needs a file, and the path names a directory (`EISDIR`).
        case isDirectory
        /// The directory has entries (`ENOTEMPTY`).
        case notEmpty
        /// A name has more than 255 bytes, or a path more than 4,095 (`ENAMETOOLONG`).
        case nameTooLong
        /// The path leads through more than 40 symbolic links (`ELOOP`).
        case tooManyLinks
        /// The path leads through a symbolic link with an absolute target, which only a mount can follow (`EXDEV`).
        case leavesTree
        /// The operation does not apply to this file, or an argument is out of range (`EINVAL`).
        case invalid
        /// The files have reached their capacity (`ENOSPC`).
        case full
        /// The file would exceed 2⁶² bytes, or a result 256 MiB (`EFBIG`).
        case tooLarge
        /// There are as many open files as there can be (`ENFILE`).
        case tooManyOpenFiles
        /// The file has as many locks as it can have (`ENOLCK`).
        case tooManyLocks
        /// The file was deleted, or the session in which it was opened has ended (`ESTALE`).
        case stale
        /// Removed files still take the space, because a mount has not yet said whether its programs read them (`ENOSPC`).
        case busy
    }

    /// The cause.
    public let code: Code
    /// The path that the call has named. It is empty if the call has named none.
    public let path: String

    init(_ code: Code, _ path: [UInt8] = []) {
        self.code = code
        self.path = String(decoding: path.prefix(TreeLimits.pathBytesMax + 1), as: UTF8.self)
    }

    /// The cause and the fix, in sentences.
    public var description: String {
        let file = path.isEmpty ? "The file" : "\"\(path)\""
        return switch code {
        case .notFound: "\(file) does not exist. Create it, and the directories on its path."
        case .exists: "\(file) exists already. Remove it, or choose another name."
        case .notDirectory: "\(file) uses a file as a directory. Name a directory."
        case .isDirectory: "\(file) is a directory. Name a file."
        case .notEmpty: "\(file) is a directory with entries. Remove them first."
        case .nameTooLong: "\(file) has a name above 255 bytes, or is longer than 4,095 bytes. Shorten it."
        case .tooManyLinks: "\(file) leads through more than 40 symbolic links. Remove the loop."
        case .leavesTree:
            "\(file) leads through a symbolic link with an absolute target. Give the link a relative target."
        case .invalid:
            "\(file) does not allow this operation, or an argument is out of range. Check the path and the arguments."
        case .full:
            "\(file) does not fit, because the files have reached their capacity. Remove files, or raise the capacity."
        case .tooLarge:
            "\(file) is too large for this call. Read at most 256 MiB at a time, and keep files below 2⁶² bytes."
        case .tooManyOpenFiles: "\(file) cannot be opened, because the mounts have 250,000 open files. Close some."
        case .tooManyLocks: "\(file) has 1,000 locks already. Release some."
        case .stale: "\(file) was deleted, or its session has ended. Open it again."
        case .busy:
            "\(file) does not fit, because a silent mount may still read removed files. Try again when its session has ended."
        }
    }
}
