import Lockstep
import LockstepCollections

/// The replicated state of a file system. Each operation of a mount, and each call of ``Files``, is one method.
///
/// Every replica runs the same updates, so a method must not trap on any input. A method changes no file before its last check.
@Replicated
package distributed actor FileTree: ClientAware, GaugeReporting {
    package static let sizeMax = 1 << 62
    private static let (resultBytesMax, openFilesMax, locksMax) = (256 << 20, 250_000, 1000)
    /// The most blocks or orphans that one update removes. A timer removes the rest.
    private static let removalsMax = 128
    /// The time for which a file outlives its last name, because a mount may have looked it up and be about to open it.
    private static let orphanNanoseconds: UInt64 = 2_000_000_000

    private var inodes: ReplicatedMap<UInt64, Inode> = [Location.root: FileTree.emptyRoot]
    private var links = ReplicatedMap<Name, Link>()
    /// The names by their directories and positions.
    private var listings = ReplicatedSortedMap<NumberPair, [UInt8]>()
    private var blocks = Blocks()
    /// The open files by their handles, which the clients choose at random.
    private var openFiles = ReplicatedMap<UInt64, OpenFile>()
    private var locks = ReplicatedMap<UInt64, [FileLock]>()
    /// The charge of each file that has no name and is not open, by the time since which that is so and by its number.
    private var orphans = ReplicatedSortedMap<NumberPair, Int>()
    private var capacity = Files.defaultCapacity
    /// The charges of all files that are not orphans.
    private var usedBytes = FileUsage.bytesPerName
    private var orphanBytes = 0
    private var isSweepDue = false
    private var lastNumber = Location.root
    /// Positions count down. So a listing never meets a name that was added after it began, and it ends.
    private var lastPosition: UInt64 = 1 << 62
    /// Each method that changes a name or an attribute must first be admitted by the leases.
    private var leases = ReadLeases()

    private static var emptyRoot: Inode {
        let never = Timestamp(nanoseconds: 0)
        let attributes = FileAttributes(
            id: Location.root, mode: FileAttributes.Kind.directory.rawValue | 0o1777, user: 0, group: 0, linkCount: 2,
            accessed: never,
            modified: never, changed: never)
        return Inode(attributes: attributes, content: 0, parent: Location.root)
    }

    // MARK: - Paths

    /// The end of a path. It has no name if the path is empty or ends in a dot, and no file if the name is free.
    private struct Found {
        let name: Name?
        let inode: Inode?
        let path: [UInt8]

        func existing() throws(FileError) -> Inode {
            guard let inode else { throw FileError(.notFound, path) }
            return inode
        }

        func freeName() throws(FileError) -> Name {
            guard let name, inode == nil else { throw FileError(.exists, path) }
            return name
        }

        func linked() throws(FileError) -> (name: Name, inode: Inode) {
            guard let name else { throw FileError(.invalid, path) }
            return (name, try existing())
        }
    }

    /// Resolves a path. `follows` says whether a symbolic link at its end is followed.
    private func find(_ location: Location, follows: Bool = false) throws(FileError) -> Found {
        let path = location.path
        let slash = UInt8(ascii: "/")
        guard path.count < 4096 else { throw FileError(.nameTooLong, path) }
        guard !path.contains(0) else { throw FileError(.invalid, path) }
        guard let base = inodes[location.base] else { throw FileError(.stale, path) }
        var found = Found(name: nil, inode: base, path: path)
        var rest = Array(path.split(separator: slash).reversed())
        var linksLeft = 40
        while let step = rest.popLast() {
            let directory = try found.existing()
            guard directory.isDirectory else { throw FileError(.notDirectory, path) }
            guard directory.attributes.linkCount > 0 else { throw FileError(.notFound, path) }
            guard step.count < 256 else { throw FileError(.nameTooLong, path) }
            if step.count <= 2, step.allSatisfy({ $0 == UInt8(ascii: ".") }) {
                found = Found(name: nil, inode: step.count == 1 ? directory : inodes[directory.parent], path: path)
                continue
            }
            let name = Name(directory: directory.id, bytes: Array(step))
            found = Found(name: name, inode: links[name].flatMap { inodes[$0.file] }, path: path)
            guard let link = found.inode, link.attributes.kind == .symbolicLink, follows || !rest.isEmpty else {
                continue
            }
            let target = blocks.read(0..<link.attributes.size, of: link.content)
            guard linksLeft > 0, target.first != slash else {
                throw FileError(linksLeft > 0 ? .leavesTree : .tooManyLinks, path)
            }
            rest += target.split(separator: slash).reversed()
            found = Found(name: nil, inode: directory, path: path)
            linksLeft = linksLeft - 1
        }
        return found
    }

    /// Returns a regular file. With a handle, the file must be open.
    private func file(at location: Location, handle: UInt64?) throws(FileError) -> Inode {
        let inode = try find(location, follows: true).existing()
        guard handle.map({ openFiles[$0]?.file == inode.id }) ?? true else { throw FileError(.stale, location.path) }
        guard inode.attributes.kind == .file else {
            throw FileError(inode.isDirectory ? .isDirectory : .invalid, location.path)
        }
        return inode
    }

    // MARK: - Reading

    /// Returns nil if the last name of the path is free.
    @Query package distributed func attributes(at location: Location, follows: Bool) throws -> FileAttributes? {
        try find(location, follows: follows).inode?.attributes
    }

    @Query package distributed func read(_ location: Location, from offset: Int, count: Int, handle: UInt64?) throws
        -> [UInt8]
    {
        let inode = try file(at: location, handle: handle)
        guard offset >= 0, count >= 0 else { throw FileError(.invalid, location.path) }
        let count = max(0, min(count, inode.attributes.size - offset))
        guard count <= Self.resultBytesMax else { throw FileError(.tooLarge, location.path) }
        return blocks.read(offset..<offset + count, of: inode.content)
    }

    @Query package distributed func target(ofLink location: Location) throws -> [UInt8] {
        let inode = try find(location).existing()
        guard inode.attributes.kind == .symbolicLink else { throw FileError(.invalid, location.path) }
        return blocks.read(0..<inode.attributes.size, of: inode.content)
    }

    /// Returns the entries after a position. The positions 1 and 2 are those of "." and "..".
    @Query package distributed func list(_ location: Location, after position: UInt64, count: Int) throws
        -> [DirectoryEntry]
    {
        let directory = try find(location, follows: true).existing()
        guard directory.isDirectory else { throw FileError(.notDirectory, location.path) }
        let dots = [(1, directory.id), (2, directory.parent)].filter { $0.0 > position }.compactMap { place, id in
            inodes[id].map {
                DirectoryEntry(
                    nameBytes: Array("..".utf8.prefix(Int(place))), attributes: $0.attributes, position: place)
            }
        }
        let later = listings[NumberPair(directory.id, min(position, .max - 1) + 1).onward]
        return dots
            + later.prefix(max(0, min(count, 4096))).compactMap { key, name in
                links[Name(directory: directory.id, bytes: name)].flatMap { inodes[$0.file] }.map {
                    DirectoryEntry(nameBytes: name, attributes: $0.attributes, position: key.second)
                }
            }
    }

    @Query package distributed func usage() -> FileUsage {
        FileUsage(capacity: capacity, usedBytes: usedBytes, fileCount: inodes.count - orphans.count)
    }

    /// Returns the epoch of a new read lease; nil if the tree is being changed.
    package distributed func grantLease(_ lease: UInt64) -> UInt64? { leases.grant(lease, at: context.now) }

    package distributed func endLeases(through lease: UInt64, attempt: UInt8) {
        leases.end(through: lease, attempt: attempt, at: context.now)
    }

    // MARK: - Names

    /// Creates a file of any type. The content of a symbolic link is its target.
    package distributed func create(_ location: Location, _ new: NewFile, content: Blob) throws -> FileAttributes {
        try leases.admitChange(at: context.now)
        let name = try find(location).freeName()
        let isValid =
            switch FileAttributes.Kind(rawValue: new.mode & ~0o7777) {
            case .file: true
            case .symbolicLink: (1..<4096).contains(content.count) && ![UInt8](content).contains(0)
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
        guard new.mode & ~0o7777 == FileAttributes.Kind.file.rawValue else { throw FileError(.invalid, location.path) }
        guard found.inode != nil else {
            try reserve(FileUsage.bytesPerName + content.count, for: location)
            return make(new, at: try found.freeName(), content: content)
        }
        let old = try file(at: location, handle: nil)
        let name = try found.linked().name
        let freed = old.attributes.linkCount == 1 && old.openCount == 0 ? old.charge : 0
        try reserve(FileUsage.bytesPerName + content.count - freed, for: location)
        return make(
            NewFile(mode: old.attributes.mode, user: old.attributes.user, group: old.attributes.group), at: name,
            content: content)
    }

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

    package distributed func move(_ source: Location, to destination: Location, _ rule: MoveRule) throws {
        try leases.admitChange(at: context.now)
        let (from, moved) = try find(source).linked()
        let target = try find(destination)
        guard let to = rule == .refuse ? try target.freeName() : target.name else {
            throw FileError(.invalid, destination.path)
        }
        let other = rule == .exchange ? try target.existing() : nil
        guard moved.id != target.inode?.id else { return }
        guard !contains(moved.id, to.directory), !(other.map { contains($0.id, from.directory) } ?? false) else {
            throw FileError(.invalid, destination.path)
        }
        if let replaced = target.inode, other == nil {
            try checkRemoval(of: replaced, isDirectory: moved.isDirectory, at: destination)
        }
        point(to, to: moved.id)
        point(from, to: other?.id)
    }

    private func checkRemoval(of inode: Inode, isDirectory: Bool, at location: Location) throws(FileError) {
        guard inode.isDirectory == isDirectory else {
            throw FileError(isDirectory ? .notDirectory : .isDirectory, location.path)
        }
        guard !isDirectory || inode.attributes.size == 0 else { throw FileError(.notEmpty, location.path) }
    }

    /// Returns true if a directory is another directory, or lies below it.
    private func contains(_ ancestor: UInt64, _ directory: UInt64) -> Bool {
        sequence(first: directory) { $0 == Location.root ? nil : self.inodes[$0]?.parent }.contains(ancestor)
    }

    private func make(_ new: NewFile, at name: Name, content: Blob) -> FileAttributes {
        var attributes = FileAttributes(
            id: nextNumber(), mode: new.mode, user: new.user, group: new.group, size: content.count,
            storedBytes: content.count,
            accessed: context.now, modified: context.now, changed: context.now)
        // A directory with the set-group-ID bit passes on its group, and to directories also the bit.
        if let parent = inodes[name.directory]?.attributes, parent.mode & 0o2000 != 0 {
            attributes.mode = new.mode | (attributes.kind == .directory ? 0o2000 : 0)
            attributes.group = parent.group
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
        let now = context.now
        if old == nil { lastPosition -= 1 }
        let position = old?.position ?? lastPosition
        links[name] = file.map { Link(file: $0, position: position) }
        listings[NumberPair(name.directory, position)] = file == nil ? nil : name.bytes
        for (id, step) in [(file, 1), (old?.file, -1)] {
            guard let id, let inode = inodes[id] else { continue }
            change(id) {
                // A directory has its name and its own ".".
                $0.attributes.linkCount += inode.isDirectory ? 2 * step : step
                $0.parent = step > 0 ? name.directory : $0.parent
                $0.attributes.changed = now
            }
            change(name.directory) {
                $0.attributes.linkCount += inode.isDirectory ? step : 0
                $0.attributes.size += step
                $0.attributes.modified = now
                $0.attributes.changed = now
            }
        }
    }

    /// Returns a number for a file or a content. It is a time, so that it does not repeat after a restore.
    private func nextNumber() -> UInt64 {
        lastNumber = max(lastNumber + 1, UInt64(clamping: context.now.nanoseconds / 1000))
        return lastNumber
    }

    // MARK: - Contents and attributes

    /// Writes at an offset, or without one at the end. Returns the offset.
    package distributed func write(_ bytes: Blob, to location: Location, at offset: Int?, handle: UInt64?) throws -> Int
    {
        try leases.admitChange(at: context.now)
        var inode = try file(at: location, handle: handle)
        let offset = offset ?? inode.attributes.size
        guard (0...Self.sizeMax - bytes.count).contains(offset) else {
            throw FileError(offset < 0 ? .invalid : .tooLarge, location.path)
        }
        guard inode.orphanedAt == nil else { throw FileError(.stale, location.path) }
        guard !bytes.isEmpty else { return offset }
        let growth = blocks.growth(byWriting: offset..<offset + bytes.count, of: inode.content)
        try reserve(growth, for: location)
        blocks.write(bytes, at: offset, of: inode.content)
        inode.attributes.size = max(inode.attributes.size, offset + bytes.count)
        inode.attributes.storedBytes += growth
        if let handle, openFiles[handle]?.user != 0 { inode.dropPrivileges() }
        inode.attributes.modified = context.now
        inode.attributes.changed = context.now
        save(inode)
        return offset
    }

    package distributed func setAttributes(
        _ change: AttributeChange, at location: Location, follows: Bool, handle: UInt64?
    ) throws
        -> FileAttributes
    {
        try leases.admitChange(at: context.now)
        var inode =
            change.size == nil
            ? try find(location, follows: follows).existing() : try file(at: location, handle: handle)
        if let size = change.size {
            guard (0...Self.sizeMax).contains(size) else {
                throw FileError(size < 0 ? .invalid : .tooLarge, location.path)
            }
            resize(&inode, to: size)
        }
        let now = context.now
        let time = { (time: AttributeChange.Time) in if case .at(let given) = time { given } else { now } }
        var attributes = inode.attributes
        attributes.mode = attributes.kind.rawValue | (change.permissions ?? attributes.mode) & 0o7777
        (attributes.user, attributes.group) = (change.user ?? attributes.user, change.group ?? attributes.group)
        attributes.accessed = change.accessed.map(time) ?? attributes.accessed
        attributes.modified = change.modified.map(time) ?? attributes.modified
        attributes.changed = now
        inode.attributes = attributes
        save(inode)
        return attributes
    }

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

    /// Opens a file for a client. An open file outlives its names until it is closed or the client's session ends.
    package distributed func open(_ location: Location, as handle: UInt64, for user: UInt32, truncates: Bool) throws
        -> FileAttributes
    {
        if truncates { try leases.admitChange(at: context.now) }
        let session = try session(opening: handle)
        return open(try file(at: location, handle: nil), as: handle, for: user, in: session, truncates: truncates)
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
            let new = NewFile(
                mode: FileAttributes.Kind.file.rawValue | new.mode & 0o7777, user: new.user, group: new.group)
            let id = make(new, at: name, content: Blob()).id
            return open(
                try file(at: Location(id), handle: nil), as: handle, for: new.user, in: session, truncates: false)
        }
        // The kernel checks no permissions of a file that it believes to have created. After this error it looks the name up again.
        let isAllowed = new.user == 0 || new.user == present.attributes.user && present.attributes.mode & 0o600 == 0o600
        guard present.attributes.kind == .file, isAllowed else { throw FileError(.stale, location.path) }
        return open(present, as: handle, for: new.user, in: session, truncates: truncates)
    }

    private func session(opening handle: UInt64) throws(FileError) -> SessionKey {
        guard let session = context.client, openFiles[handle] == nil else { throw FileError(.invalid) }
        guard openFiles.count < Self.openFilesMax else { throw FileError(.tooManyOpenFiles) }
        return session
    }

    private func open(_ inode: Inode, as handle: UInt64, for user: UInt32, in session: SessionKey, truncates: Bool)
        -> FileAttributes
    {
        var inode = inode
        if truncates { resize(&inode, to: 0) }
        if truncates, user != 0 { inode.dropPrivileges() }
        inode.openCount += 1
        openFiles[handle] = OpenFile(file: inode.id, user: user, session: session)
        save(inode)
        return inode.attributes
    }

    /// Closes a file if it is open, and releases the locks that were taken through it.
    package distributed func close(_ handle: UInt64) {
        guard let file = openFiles.removeValue(forKey: handle)?.file else { return }
        if let held = locks[file] { setLocks(held.filter { $0.handle != handle }, of: file) }
        change(file) { $0.openCount -= 1 }
    }

    package func sessionEnded(_ session: SessionKey) {
        for (handle, open) in openFiles where open.session == session { close(handle) }
    }

    /// Takes or releases a lock. Returns false if another owner has a conflicting lock.
    package distributed func lock(_ request: FileLock) throws -> Bool {
        let (file, held) = try locks(for: request)
        guard !held.contains(where: { $0.conflicts(with: request) }) else {
            setLocks(held.refusing(request), of: file)
            return false
        }
        let granted = held.granting(request)
        guard granted.count <= Self.locksMax else { throw FileError(.tooManyLocks) }
        setLocks(granted, of: file)
        return true
    }

    /// Returns a lock that stands in the way of a request.
    @Query package distributed func conflict(with request: FileLock) throws -> FileLock? {
        try locks(for: request).held.first { $0.conflicts(with: request) }
    }

    private func locks(for request: FileLock) throws(FileError) -> (file: UInt64, held: [FileLock]) {
        guard let file = openFiles[request.handle]?.file else { throw FileError(.stale) }
        guard 0 <= request.first, request.first <= request.last else { throw FileError(.invalid) }
        return (file, locks[file] ?? [])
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
        let limit = capacity + max(capacity / 2, 64 << 20)
        while usedBytes + orphanBytes + bytes > limit, let oldest = orphans.first { removeOrphan(oldest.key) }
    }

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
        inode.orphanedAt = isOrphan ? inode.orphanedAt ?? UInt64(clamping: context.now.nanoseconds) : nil
        inodes[inode.id] = inode
        guard let time = inode.orphanedAt else { return usedBytes += inode.charge }
        orphans[NumberPair(time, inode.id)] = inode.charge
        orphanBytes += inode.charge
        // If the group has no room for a timer, the orphan stays listed, and the next orphan tries again.
        if !isSweepDue { isSweepDue = (try? after(.seconds(1)).sweep()) != nil }
    }

    /// Removes some of the orphans whose time is over.
    distributed func sweep() {
        let now = UInt64(clamping: context.now.nanoseconds)
        let due = orphans.prefix(Self.removalsMax).map(\.key).filter { $0.first + Self.orphanNanoseconds <= now }
        for key in due { removeOrphan(key) }
        // If the group has no room for a timer, the next orphan sets one.
        isSweepDue =
            !orphans.isEmpty && (try? after(due.count == Self.removalsMax ? .zero : .seconds(1)).sweep()) != nil
    }

    private func removeOrphan(_ key: NumberPair) {
        orphanBytes -= orphans.removeValue(forKey: key) ?? 0
        if let inode = inodes.removeValue(forKey: key.second) { discard(inode.content) }
    }

    /// Removes a small content at once, and leaves a large one to a timer.
    private func discard(_ content: UInt64) {
        blocks.cut(content, at: 0, blocksMax: 2)
        guard blocks.has(content) else { return }
        do {
            try after(.zero).removeBlocks(of: content)
        } catch {
            // The group has no room for a timer, and no later update would find these blocks.
            blocks.cut(content, at: 0)
        }
    }

    distributed func removeBlocks(of content: UInt64) {
        blocks.cut(content, at: 0, blocksMax: Self.removalsMax)
        discard(content)
    }

    // MARK: - Monitoring

    package func gauges() -> [GaugeTable] {
        var table = GaugeTable.files
        table.add(
            [],
            values: [inodes.count - orphans.count, usedBytes, capacity, openFiles.count, locks.count].map(Double.init))
        return [table]
    }
}

extension GaugeTable {
    fileprivate static let files = GaugeTable(
        "Files", labels: [],
        columns: [
            Column("lockstep_files", heading: "Files", help: "The files, directories and links."),
            Column(
                "lockstep_files_used_bytes", heading: "Size",
                help: "The bytes that the files count against their capacity."),
            Column(
                "lockstep_files_capacity_bytes", heading: "Capacity", help: "The most bytes that the files may take."),
            Column("lockstep_files_open", heading: "Open", help: "The files that mounts have open."),
            Column("lockstep_files_locked", heading: "Locked", help: "The files that have a lock."),
        ])
}
