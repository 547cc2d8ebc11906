@_spi(Services) import Lockstep
import LockstepCollections
import LockstepStorage

/// The replicated state of a file system. Each operation of a mount, and each call of ``Files``, is one method.
///
/// Every replica runs the same updates, so a method must not trap on any input. A method changes no file before its last check.
@Replicated
package distributed actor FileTree: ClientAware, GaugeReporting, ChecksBeforeChanging {
    /// The greatest size of a file, and the greatest capacity. The sum of a size and the bytes of a write cannot overflow.
    package static let sizeMax = 1 << 62
    /// The user that may do everything.
    private static let rootUser: UInt32 = 0

    /// The files, directories and symbolic links, by their inode numbers.
    private var inodes = FileTree.firstInodes
    /// The entries of all directories.
    private var links = StoredMap<Name, Link>()
    /// The names of ``links`` by their directories and positions, in the order in which they are listed.
    private var listings = StoredMap<NumberPair, [UInt8]>()
    private var blocks = Blocks()
    /// The writers and the pinned readers by their handles, which the clients choose at random.
    private var openFiles = ReplicatedMap<UInt64, OpenFile>()
    private var mounts = MountProgress()
    /// The locks of each file that has any, by its inode number.
    private var locks = ReplicatedMap<UInt64, [FileLock]>()
    /// The charge of each orphan, which is a file that has no name and is not open. The key is the time at which the file has become
    /// an orphan, and its inode number.
    private var orphans = ReplicatedSortedMap<NumberPair, Int>()
    private var capacity = Files.defaultCapacity
    /// The charges of all files that are not orphans.
    private var usedBytes = FileUsage.bytesPerName
    /// The charges of all orphans.
    private var orphanBytes = 0
    /// True if a timer for ``sweep()`` is set.
    private var isSweepDue = false
    /// The last number that was given to a file or to a content.
    private var lastNumber = Location.root
    /// The position of the newest name. Positions count down, so a listing never meets a name that was added after it began, and it ends.
    private var lastPosition: UInt64 = 1 << 62
    /// Each method that changes a name or an attribute must first be admitted by the leases.
    private var leases = ReadLeases()

    private var fileCount: Int { (inodes.entryCount ?? 0) - orphans.count }

    /// The inodes of a new file system, which has only its root.
    private static var firstInodes: StoredMap<UInt64, Inode> {
        let never = Timestamp(nanoseconds: 0)
        // As in /tmp, every user may create files, and may remove only their own.
        let attributes = FileAttributes(
            id: Location.root, mode: FileAttributes.Kind.directory.rawValue | 0o1777, user: 0, group: 0, linkCount: 2,
            accessed: never, modified: never, changed: never)
        var inodes = StoredMap<UInt64, Inode>(countingEntries: true)
        inodes[Location.root] = Inode(attributes: attributes, content: 0, parent: Location.root)
        return inodes
    }

    // MARK: - Paths

    /// Resolves a path. `follows` says whether a symbolic link at the end of the path is followed.
    private func find(_ location: Location, follows: Bool = false) throws(FileError) -> ResolvedPath {
        let path = location.path
        let slash = UInt8(ascii: "/")
        guard path.count <= TreeLimits.pathBytesMax else { throw FileError(.nameTooLong, path) }
        guard !path.contains(0) else { throw FileError(.invalid, path) }
        guard let base = inodes[location.base] else { throw FileError(.stale, path) }
        var found = ResolvedPath(name: nil, inode: base, path: path)
        // The components that are still to be resolved, with the next component at the end.
        var rest = Array(path.split(separator: slash).reversed())
        var linksLeft = TreeLimits.symbolicLinksMax
        while let component = rest.popLast() {
            let directory = try found.existing()
            guard directory.isDirectory else { throw FileError(.notDirectory, path) }
            guard directory.attributes.linkCount > 0 else { throw FileError(.notFound, path) }
            guard component.count <= TreeLimits.nameBytesMax else { throw FileError(.nameTooLong, path) }
            if component.elementsEqual(".".utf8) {
                found = ResolvedPath(name: nil, inode: directory, path: path)
                continue
            }
            if component.elementsEqual("..".utf8) {
                found = ResolvedPath(name: nil, inode: inodes[directory.parent], path: path)
                continue
            }
            let name = Name(directory: directory.id, bytes: Array(component))
            found = ResolvedPath(name: name, inode: inode(named: name), path: path)

            let followsLink = follows || !rest.isEmpty
            guard followsLink, let link = found.inode, link.attributes.kind == .symbolicLink else { continue }
            guard linksLeft > 0 else { throw FileError(.tooManyLinks, path) }
            linksLeft -= 1
            let target = blocks.read(0..<link.attributes.size, of: link.content)
            guard target.first != slash else { throw FileError(.leavesTree, path) }
            rest += target.split(separator: slash).reversed()
            found = ResolvedPath(name: nil, inode: directory, path: path)
        }
        return found
    }

    private func inode(named name: Name) -> Inode? { links[name].flatMap { inodes[$0.file] } }

    /// Returns the regular file at a location. With a handle, the file must be open through that handle.
    private func file(at location: Location, handle: UInt64?) throws(FileError) -> Inode {
        let inode = try find(location, follows: true).existing()
        if let handle, openFiles[handle]?.file != inode.id { throw FileError(.stale, location.path) }
        guard inode.attributes.kind == .file else {
            throw FileError(inode.isDirectory ? .isDirectory : .invalid, location.path)
        }
        return inode
    }

    // MARK: - Reading

    /// Returns the attributes of a file; nil if the last name of the path is free.
    @Query package distributed func attributes(at location: Location, follows: Bool) throws -> FileAttributes? {
        try find(location, follows: follows).inode?.attributes
    }

    /// Returns up to `count` bytes of a file from an offset on.
    @Query package distributed func read(_ location: Location, from offset: Int, count: Int, handle: UInt64?) throws
        -> [UInt8]
    {
        let inode = try file(at: location, handle: handle)
        guard offset >= 0, count >= 0 else { throw FileError(.invalid, location.path) }
        let count = max(0, min(count, inode.attributes.size - offset))
        guard count <= TreeLimits.readBytesMax else { throw FileError(.tooLarge, location.path) }
        return blocks.read(offset..<offset + count, of: inode.content)
    }

    /// Returns the first offset from `offset` on at which a file may have other bytes than zeros, as `SEEK_DATA` does; nil if there is none.
    @Query package distributed func firstData(in location: Location, from offset: Int) throws -> Int? {
        let inode = try file(at: location, handle: nil)
        guard (0..<inode.attributes.size).contains(offset) else { return nil }
        return blocks.firstData(of: inode.content, from: offset)
    }

    /// Returns an offset up to which a file has no hole, and whether a hole or the file's end is there; nil for an offset outside the file.
    @Query package distributed func endOfData(in location: Location, from offset: Int) throws -> DataEnd? {
        let inode = try file(at: location, handle: nil)
        guard (0..<inode.attributes.size).contains(offset) else { return nil }
        let end = blocks.endOfData(of: inode.content, from: offset, blocksMax: TreeLimits.searchedBlocksMax)
        guard end < inode.attributes.size else { return DataEnd(offset: inode.attributes.size, isHole: true) }
        return DataEnd(offset: end, isHole: blocks.endOfData(of: inode.content, from: end, blocksMax: 1) == end)
    }

    @Query package distributed func target(ofLink location: Location) throws -> [UInt8] {
        let inode = try find(location).existing()
        guard inode.attributes.kind == .symbolicLink else { throw FileError(.invalid, location.path) }
        return blocks.read(0..<inode.attributes.size, of: inode.content)
    }

    /// Returns the entries of a directory after a position: "." and "..", which come first, and up to `count` names.
    @Query package distributed func list(_ location: Location, after position: UInt64, count: Int) throws
        -> [DirectoryEntry]
    {
        let directory = try find(location, follows: true).existing()
        guard directory.isDirectory else { throw FileError(.notDirectory, location.path) }
        var entries: [DirectoryEntry] = []
        func add(_ name: [UInt8], _ inode: Inode?, at position: UInt64) {
            guard let inode else { return }
            entries.append(DirectoryEntry(nameBytes: name, attributes: inode.attributes, position: position))
        }
        if position < DirectoryEntry.selfPosition { add(Array(".".utf8), directory, at: DirectoryEntry.selfPosition) }
        if position < DirectoryEntry.parentPosition {
            add(Array("..".utf8), inodes[directory.parent], at: DirectoryEntry.parentPosition)
        }
        let nextPosition = min(position, .max - 1) + 1
        let limit = max(0, min(count, TreeLimits.listedEntriesMax))
        for (key, name) in listings[NumberPair(directory.id, nextPosition).onward].prefix(limit) {
            add(name, inode(named: Name(directory: directory.id, bytes: name)), at: key.second)
        }
        return entries
    }

    @Query package distributed func usage() -> FileUsage {
        FileUsage(capacity: capacity, usedBytes: usedBytes, fileCount: fileCount)
    }

    /// Returns whether a mount has a read lease from the beginning of this call on, or could get one with ``grantLease(_:)``.
    @Query package distributed func renewLease(at time: Timestamp) -> LeaseRenewal { leases.renew(at: time) }

    /// Returns the epoch of a new read lease; nil if the tree is being changed.
    package distributed func grantLease(_ lease: UInt64) -> UInt64? { leases.grant(lease, at: context.now) }

    /// Ends the read leases, if the lease for which a writer has waited is still the last lease.
    package distributed func endLeases(through lease: UInt64, attempt: UInt8) {
        leases.end(through: lease, attempt: attempt, at: context.now)
    }

    // MARK: - Names

    /// Creates a file of any type. The content of a symbolic link is its target.
    package distributed func create(_ location: Location, _ new: NewFile, content: Blob) throws -> FileAttributes {
        try leases.admitChange(at: context.now)
        let name = try find(location).freeName()
        let isValid =
            switch FileAttributes.Kind(rawValue: new.mode & ~ModeBits.permissions) {
            case .file: true
            case .symbolicLink: (1...TreeLimits.pathBytesMax).contains(content.count) && ![UInt8](content).contains(0)
            case .directory, .pipe, .socket: content.isEmpty
            case nil: false
            }
        guard isValid else { throw FileError(.invalid, location.path) }
        try reserve(FileUsage.bytesPerName + content.count, for: location)
        return make(new, at: name, content: content)
    }

    /// Gives a path a new file with some content. The new file takes the permissions and the owner of the file that it replaces.
    package distributed func replace(_ location: Location, _ new: NewFile, content: Blob) throws -> FileAttributes {
        try leases.admitChange(at: context.now)
        let found = try find(location, follows: true)
        guard new.mode & ~ModeBits.permissions == FileAttributes.Kind.file.rawValue else {
            throw FileError(.invalid, location.path)
        }
        guard found.inode != nil else {
            try reserve(FileUsage.bytesPerName + content.count, for: location)
            return make(new, at: try found.freeName(), content: content)
        }
        let old = try file(at: location, handle: nil)
        let name = try found.linked().name
        let becomesOrphan = old.attributes.linkCount == 1 && old.openCount == 0
        let freed = becomesOrphan ? old.charge : 0
        try reserve(FileUsage.bytesPerName + content.count - freed, for: location)
        let successor = NewFile(mode: old.attributes.mode, user: old.attributes.user, group: old.attributes.group)
        return make(successor, at: name, content: content)
    }

    /// Gives a file a further name.
    package distributed func link(_ location: Location, as new: Location) throws -> FileAttributes {
        try leases.admitChange(at: context.now)
        let inode = try find(location).existing()
        let name = try find(new).freeName()
        guard !inode.isDirectory else { throw FileError(.isDirectory, location.path) }
        guard inode.attributes.linkCount > 0 else { throw FileError(.notFound, location.path) }
        try reserve(FileUsage.bytesPerName, for: new)
        point(name, to: inode.id)
        return try find(new).existing().attributes
    }

    /// Removes a name. `isDirectory` is the type that the file must have, or nil for any.
    package distributed func remove(_ location: Location, isDirectory: Bool?) throws {
        try leases.admitChange(at: context.now)
        let (name, inode) = try find(location).linked()
        try checkRemoval(of: inode, isDirectory: isDirectory ?? inode.isDirectory, at: location)
        point(name, to: nil)
    }

    /// Renames a file or a directory, as `renameat2` does.
    package distributed func move(_ source: Location, to destination: Location, _ rule: MoveRule) throws {
        try leases.admitChange(at: context.now)
        let (oldName, moved) = try find(source).linked()
        let target = try find(destination)
        if rule == .refuse { _ = try target.freeName() }
        guard let newName = target.name else { throw FileError(.invalid, destination.path) }
        let exchanged = rule == .exchange ? try target.existing() : nil
        // POSIX says that nothing happens if both names have the same file.
        guard moved.id != target.inode?.id else { return }
        // A directory that is moved into itself could no longer be reached from the root.
        if isWithin(newName.directory, moved.id) { throw FileError(.invalid, destination.path) }
        if let exchanged, isWithin(oldName.directory, exchanged.id) { throw FileError(.invalid, destination.path) }
        if rule == .replace, let replaced = target.inode {
            try checkRemoval(of: replaced, isDirectory: moved.isDirectory, at: destination)
        }
        point(newName, to: moved.id)
        point(oldName, to: exchanged?.id)
    }

    /// Throws unless a file has the expected type and, if it is a directory, is empty.
    private func checkRemoval(of inode: Inode, isDirectory: Bool, at location: Location) throws(FileError) {
        guard inode.isDirectory == isDirectory else {
            throw FileError(isDirectory ? .notDirectory : .isDirectory, location.path)
        }
        guard !isDirectory || inode.attributes.size == 0 else { throw FileError(.notEmpty, location.path) }
    }

    /// Returns true if `directory` is `ancestor`, or lies below `ancestor`.
    private func isWithin(_ directory: UInt64, _ ancestor: UInt64) -> Bool {
        var current = directory
        while current != ancestor {
            guard current != Location.root, let parent = inodes[current]?.parent else { return false }
            current = parent
        }
        return true
    }

    /// Creates a file under a name. A file that has had that name loses it.
    private func make(_ new: NewFile, at name: Name, content: Blob) -> FileAttributes {
        var attributes = FileAttributes(
            id: nextNumber(), mode: new.mode, user: new.user, group: new.group, size: content.count,
            storedBytes: content.count, accessed: context.now, modified: context.now, changed: context.now)
        // A directory with the set-group-ID bit passes on its group, and to directories also the bit.
        if let parent = inodes[name.directory]?.attributes, parent.mode & ModeBits.setGroupID != 0 {
            attributes.group = parent.group
            if attributes.kind == .directory { attributes.mode |= ModeBits.setGroupID }
        }
        blocks.write(content, at: 0, of: attributes.id)
        // The file counts as open until it has its name, so that it is no orphan in between.
        save(Inode(attributes: attributes, content: attributes.id, parent: name.directory, openCount: 1))
        point(name, to: attributes.id)
        return change(attributes.id) { $0.openCount = 0 } ?? attributes
    }

    /// Lets a name stand for another file or for none, and keeps the counts of links and entries right.
    private func point(_ name: Name, to file: UInt64?) {
        let old = links[name]
        if old == nil { lastPosition -= 1 }
        let position = old?.position ?? lastPosition
        links[name] = file.map { Link(file: $0, position: position) }
        listings[NumberPair(name.directory, position)] = file == nil ? nil : name.bytes
        if let file { countName(of: file, in: name.directory, times: 1) }
        if let old { countName(of: old.file, in: name.directory, times: -1) }
    }

    /// Counts a name in with `times` 1, or out with `times` −1, in the attributes of its file and of its directory.
    private func countName(of file: UInt64, in directory: UInt64, times: Int) {
        guard let isDirectory = inodes[file]?.isDirectory else { return }
        let now = context.now
        change(file) { inode in
            // The links to a directory are its name and its own ".".
            inode.attributes.linkCount += isDirectory ? 2 * times : times
            if times > 0 { inode.parent = directory }
            inode.attributes.changed = now
        }
        change(directory) { parent in
            // The ".." of a subdirectory is a link to the parent.
            if isDirectory { parent.attributes.linkCount += times }
            parent.attributes.size += times
            parent.attributes.modified = now
            parent.attributes.changed = now
        }
    }

    /// Returns a number for a file or a content. It is a time, so that it does not repeat after a restore.
    private func nextNumber() -> UInt64 {
        lastNumber = max(lastNumber + 1, UInt64(clamping: context.now.nanoseconds / 1000))
        return lastNumber
    }

    // MARK: - Contents and attributes

    /// Writes bytes at an offset, or for nil at the end of the file. Returns the offset of the first byte.
    package distributed func write(_ bytes: Blob, to location: Location, at offset: Int?, handle: UInt64?) throws -> Int
    {
        try leases.admitChange(at: context.now)
        var inode = try file(at: location, handle: handle)
        let offset = offset ?? inode.attributes.size
        guard offset >= 0 else { throw FileError(.invalid, location.path) }
        guard offset <= Self.sizeMax - bytes.count else { throw FileError(.tooLarge, location.path) }
        guard inode.orphanedAt == nil else { throw FileError(.stale, location.path) }
        guard !bytes.isEmpty else { return offset }
        let growth = blocks.growth(byWriting: offset..<offset + bytes.count, of: inode.content)
        try reserve(growth, for: location)
        blocks.write(bytes, at: offset, of: inode.content)
        inode.attributes.size = max(inode.attributes.size, offset + bytes.count)
        inode.attributes.storedBytes += growth
        if let handle, openFiles[handle]?.writer != Self.rootUser { inode.dropPrivileges() }
        inode.attributes.modified = context.now
        inode.attributes.changed = context.now
        save(inode)
        return offset
    }

    /// Changes some attributes of a file, and returns all its attributes. Only a regular file can get a new size.
    package distributed func setAttributes(
        _ change: AttributeChange, at location: Location, follows: Bool, handle: UInt64?
    ) throws
        -> FileAttributes
    {
        try leases.admitChange(at: context.now)
        var inode: Inode
        if let size = change.size {
            inode = try file(at: location, handle: handle)
            guard size >= 0 else { throw FileError(.invalid, location.path) }
            guard size <= Self.sizeMax else { throw FileError(.tooLarge, location.path) }
            resize(&inode, to: size)
        } else {
            inode = try find(location, follows: follows).existing()
        }
        if let permissions = change.permissions {
            inode.attributes.mode = inode.attributes.kind.rawValue | (permissions & ModeBits.permissions)
        }
        if let user = change.user { inode.attributes.user = user }
        if let group = change.group { inode.attributes.group = group }
        if let accessed = change.accessed { inode.attributes.accessed = accessed.resolved(now: context.now) }
        if let modified = change.modified { inode.attributes.modified = modified.resolved(now: context.now) }
        inode.attributes.changed = context.now
        save(inode)
        return inode.attributes
    }

    /// Cuts or extends the content of a file. The caller must save the inode.
    private func resize(_ inode: inout Inode, to size: Int) {
        if size == 0 {
            discard(inode.content)
            inode.content = nextNumber()
            inode.attributes.storedBytes = 0
        } else {
            inode.attributes.storedBytes -= blocks.cut(inode.content, at: size)
        }
        inode.attributes.size = size
        inode.attributes.modified = context.now
        inode.attributes.changed = context.now
    }

    // MARK: - Open files and locks

    /// Opens a file for a client that may write it. An open file outlives its names until it is closed or the client's session ends.
    package distributed func open(_ location: Location, as handle: UInt64, for user: UInt32, truncates: Bool) throws
        -> FileAttributes
    {
        if truncates { try leases.admitChange(at: context.now) }
        let session = try session(opening: handle)
        return open(try file(at: location, handle: nil), as: handle, for: user, in: session, truncates: truncates)
    }

    /// Gives the name of a file to a new, empty file, so that the readers of the previous file keep its bytes. Does nothing if the name
    /// has no regular file with content, or if another name, a writer or a lock would stay with the previous file.
    package distributed func replaceByEmptyFile(named location: Location) throws {
        try leases.admitChange(at: context.now)
        let name = Name(directory: location.base, bytes: location.path)
        guard let id = links[name]?.file, let old = inodes[id], old.attributes.kind == .file else { return }
        let isShared = old.attributes.linkCount > 1 || old.writerCount > 0 || locks[id] != nil
        guard !isShared, old.attributes.size > 0 else { return }
        let mode = old.attributes.mode & ~(ModeBits.setUserID | ModeBits.setGroupID)
        change(id) { $0.isSuperseded = true }
        _ = make(NewFile(mode: mode, user: old.attributes.user, group: old.attributes.group), at: name, content: Blob())
    }

    /// Returns the attributes of a file that no client has open for writing; otherwise nil.
    @Query package distributed func attributes(ofUnwritten id: UInt64) throws -> FileAttributes? {
        let inode = try file(at: Location(id), handle: nil)
        return inode.writerCount == 0 ? inode.attributes : nil
    }

    /// Registers the handle of a reader, which can then take locks, and keeps its file until ``close(_:)``. A repeat does nothing.
    package distributed func pin(_ id: UInt64, as handle: UInt64) throws {
        guard openFiles[handle]?.file != id else { return }
        let session = try session(opening: handle)
        _ = open(try file(at: Location(id), handle: nil), as: handle, for: nil, in: session, truncates: false)
    }

    /// Returns the time of the newest orphan.
    @Query package distributed func lastOrphan() -> UInt64 { mounts.lastOrphan }

    /// Returns those of some files that are orphans.
    @Query package distributed func orphans(among ids: [UInt64]) -> [UInt64] {
        ids.filter { inodes[$0]?.orphanedAt != nil }
    }

    /// Says that the calling mount has pinned all that it needs of the orphans up to a time. From a session's first such call on, the
    /// tree keeps the later orphans for that mount.
    package distributed func releaseOrphans(through time: UInt64) throws {
        guard let session = context.client else { throw FileError(.invalid) }
        mounts.release(through: time, by: session)
    }

    /// Creates a file and opens it. Unless `isExclusive`, a file that another mount has just created is opened instead.
    package distributed func createAndOpen(
        _ location: Location, _ new: NewFile, as handle: UInt64, isExclusive: Bool, truncates: Bool
    )
        throws -> FileAttributes
    {
        try leases.admitChange(at: context.now)
        let session = try session(opening: handle)
        let found = try find(location)
        guard let present = found.inode, !isExclusive else {
            let name = try found.freeName()
            try reserve(FileUsage.bytesPerName, for: location)
            let mode = FileAttributes.Kind.file.rawValue | (new.mode & ModeBits.permissions)
            let id = make(NewFile(mode: mode, user: new.user, group: new.group), at: name, content: Blob()).id
            let created = try file(at: Location(id), handle: nil)
            return open(created, as: handle, for: new.user, in: session, truncates: false)
        }
        // The kernel checks no permissions of a file that it believes to have created. After this error it looks the name up again.
        let isOwner = new.user == present.attributes.user
        let ownerMayReadAndWrite = present.attributes.mode & ModeBits.ownerReadWrite == ModeBits.ownerReadWrite
        let isAllowed = new.user == Self.rootUser || (isOwner && ownerMayReadAndWrite)
        guard present.attributes.kind == .file, isAllowed else { throw FileError(.stale, location.path) }
        return open(present, as: handle, for: new.user, in: session, truncates: truncates)
    }

    /// Returns the session of the calling client. Throws if that client cannot open a file with a handle.
    private func session(opening handle: UInt64) throws(FileError) -> SessionKey {
        guard let session = context.client, openFiles[handle] == nil else { throw FileError(.invalid) }
        guard openFiles.count < TreeLimits.openFilesMax else { throw FileError(.tooManyOpenFiles) }
        return session
    }

    private func open(_ inode: Inode, as handle: UInt64, for writer: UInt32?, in session: SessionKey, truncates: Bool)
        -> FileAttributes
    {
        var inode = inode
        if truncates { resize(&inode, to: 0) }
        if truncates, writer != Self.rootUser { inode.dropPrivileges() }
        inode.openCount += 1
        if writer != nil { inode.writerCount += 1 }
        openFiles[handle] = OpenFile(file: inode.id, writer: writer, session: session)
        save(inode)
        return inode.attributes
    }

    /// Closes a file if it is open, and releases the locks that were taken through it.
    package distributed func close(_ handle: UInt64) {
        guard let open = openFiles.removeValue(forKey: handle) else { return }
        let file = open.file
        if let held = locks[file] { setLocks(held.filter { $0.handle != handle }, of: file) }
        change(file) { inode in
            inode.openCount -= 1
            if open.writer != nil { inode.writerCount -= 1 }
        }
    }

    package func sessionEnded(_ session: SessionKey) {
        for (handle, open) in openFiles where open.session == session { close(handle) }
        mounts.remove(session)
    }

    /// Takes or releases a lock. Returns false if another owner has a conflicting lock.
    package distributed func lock(_ request: FileLock) throws -> Bool {
        guard let file = openFiles[request.handle]?.file else { throw FileError(.stale) }
        if request.mode != .unlocked, inodes[file]?.isSuperseded == true { throw FileError(.stale) }
        let held = try locks(of: file, for: request)
        guard !held.contains(where: { $0.conflicts(with: request) }) else {
            setLocks(held.refusing(request), of: file)
            return false
        }
        let granted = held.granting(request)
        guard granted.count <= TreeLimits.locksMax else { throw FileError(.tooManyLocks) }
        setLocks(granted, of: file)
        return true
    }

    /// Returns a lock that stands in the way of a request.
    @Query package distributed func conflict(with request: FileLock, on file: UInt64) throws -> FileLock? {
        try locks(of: file, for: request).first { $0.conflicts(with: request) }
    }

    private func locks(of file: UInt64, for request: FileLock) throws(FileError) -> [FileLock] {
        guard 0 <= request.first, request.first <= request.last else { throw FileError(.invalid) }
        return locks[file] ?? []
    }

    private func setLocks(_ held: [FileLock], of file: UInt64) { locks[file] = held.isEmpty ? nil : held }

    // MARK: - Space

    package distributed func setCapacity(_ bytes: Int) throws {
        guard (1...Self.sizeMax).contains(bytes) else { throw FileError(.invalid) }
        capacity = bytes
    }

    /// Checks that further bytes fit, and removes the oldest orphans if they take too much beyond the capacity.
    private func reserve(_ bytes: Int, for location: Location) throws(FileError) {
        guard bytes <= 0 || usedBytes + bytes <= capacity else { throw FileError(.full, location.path) }
        let orphanAllowance = max(capacity / 2, TreeLimits.orphanBytesMin)
        let limit = capacity + orphanAllowance
        while bytes > 0, usedBytes + orphanBytes + bytes > limit, let oldest = orphans.first?.key {
            guard mounts.isReleased(oldest.first) else { throw FileError(.busy, location.path) }
            removeOrphan(oldest)
        }
    }

    /// Changes an inode, and returns its new attributes; nil if the inode does not exist.
    @discardableResult
    private func change(_ id: UInt64, _ body: (inout Inode) -> Void) -> FileAttributes? {
        guard var inode = inodes[id] else { return nil }
        body(&inode)
        save(inode)
        return inode.attributes
    }

    /// Stores an inode, and counts its charge as used or as that of an orphan.
    private func save(_ inode: Inode) {
        var inode = inode
        if let old = inodes[inode.id] {
            if let time = old.orphanedAt {
                orphanBytes -= orphans.removeValue(forKey: NumberPair(time, old.id)) ?? 0
            } else {
                usedBytes -= old.charge
            }
        }
        let isOrphan = inode.attributes.linkCount == 0 && inode.openCount == 0
        guard isOrphan else {
            inode.orphanedAt = nil
            inodes[inode.id] = inode
            usedBytes += inode.charge
            return
        }
        let time = inode.orphanedAt ?? mounts.addOrphan(at: context.now)
        inode.orphanedAt = time
        inodes[inode.id] = inode
        orphans[NumberPair(time, inode.id)] = inode.charge
        orphanBytes += inode.charge
        if !isSweepDue { scheduleSweep(after: TreeLimits.sweepInterval) }
    }

    private func scheduleSweep(after delay: Duration) {
        // If the group has no room for a timer, the orphans stay listed, and the next orphan tries again.
        let id = try? checkingLimits { timer(after: delay).sweep() }
        isSweepDue = id != nil
    }

    /// Removes some of the orphans whose time is over, and sets a timer for the other orphans.
    distributed func sweep() {
        let now = UInt64(clamping: context.now.nanoseconds)
        let oldest = orphans.prefix(TreeLimits.removalsMax).map(\.key)
        let due = oldest.filter { $0.first + TreeLimits.orphanNanoseconds <= now && mounts.isReleased($0.first) }
        for key in due { removeOrphan(key) }
        isSweepDue = false
        guard !orphans.isEmpty else { return }
        let mayHaveMoreDue = due.count == TreeLimits.removalsMax
        scheduleSweep(after: mayHaveMoreDue ? .zero : TreeLimits.sweepInterval)
    }

    private func removeOrphan(_ key: NumberPair) {
        orphanBytes -= orphans.removeValue(forKey: key) ?? 0
        if let inode = inodes.removeValue(forKey: key.second) { discard(inode.content) }
    }

    /// Removes a small content at once, and leaves a large one to a timer.
    private func discard(_ content: UInt64) {
        blocks.cut(content, at: 0, blocksMax: TreeLimits.immediateRemovalsMax)
        guard blocks.has(content) else { return }
        do {
            try checkingLimits { timer(after: .zero).removeBlocks(of: content) }
        } catch {
            // The group has no room for a timer, and no later update would find these blocks.
            blocks.cut(content, at: 0)
        }
    }

    /// Removes some blocks of a content that no file has any more, and sets a timer for the rest.
    distributed func removeBlocks(of content: UInt64) {
        blocks.cut(content, at: 0, blocksMax: TreeLimits.removalsMax)
        discard(content)
    }

    // MARK: - Monitoring

    package func gauges() -> [NodeStatus.GaugeTable] {
        var table = NodeStatus.GaugeTable.files
        table.add(
            [],
            values: [fileCount, usedBytes, capacity, openFiles.count, locks.count].map(Double.init))
        return [table]
    }

    // MARK: - Invariants

    #if DEBUG
        /// Returns a sentence for each broken invariant. The query goes through the whole state, so a release build does not offer it to clients.
        @Query distributed func checkInvariants() -> [String] {
            FileTreeInvariants(
                inodes: .init(inodes), links: .init(links), listings: .init(listings), blocks: blocks,
                openFiles: openFiles, locks: locks,
                orphans: orphans, usedBytes: usedBytes, orphanBytes: orphanBytes
            ).violations()
        }
    #endif
}
