/// The bits of `st_mode`, with their names in `inode(7)`. They are part of the replicated state, so they do not come from the C library.
enum ModeBits {
    /// `S_IFMT`: the bits of the file's type.
    static let type: UInt32 = 0o170000
    /// The permissions of the owner, the group and others, with the set-user-ID, set-group-ID and sticky bits.
    static let permissions: UInt32 = 0o7777
    /// `S_ISUID`.
    static let setUserID: UInt32 = 0o4000
    /// `S_ISGID`.
    static let setGroupID: UInt32 = 0o2000
    /// `S_IRUSR` and `S_IWUSR`.
    static let ownerReadWrite: UInt32 = 0o600
    /// `S_IXGRP`.
    static let groupExecute: UInt32 = 0o010
}
