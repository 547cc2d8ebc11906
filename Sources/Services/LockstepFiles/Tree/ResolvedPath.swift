/// The end of a path in a ``FileTree``.
struct ResolvedPath {
    /// The last name of the path; nil if the path is empty, or ends in "." or "..".
    let name: Name?
    /// The file at the end of the path; nil if the name is free.
    let inode: Inode?
    /// The whole path, for errors.
    let path: [UInt8]

    /// Returns the file, which must exist.
    func existing() throws(FileError) -> Inode {
        guard let inode else { throw FileError(.notFound, path) }
        return inode
    }

    /// Returns the name, which must be free.
    func freeName() throws(FileError) -> Name {
        guard let name, inode == nil else { throw FileError(.exists, path) }
        return name
    }

    /// Returns the name and its file, which must both exist.
    func linked() throws(FileError) -> (name: Name, inode: Inode) {
        guard let name else { throw FileError(.invalid, path) }
        return (name, try existing())
    }
}
