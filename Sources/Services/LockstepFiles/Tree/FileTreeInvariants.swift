import Lockstep
import LockstepCollections
import LockstepStorage

/// A copy of the state of a ``FileTree``, with the rules that the state obeys after every update. It checks what `fsck` checks on a disk.
struct FileTreeInvariants {
    let inodes: ReplicatedMap<UInt64, Inode>
    let links: ReplicatedMap<Name, Link>
    let listings: ReplicatedSortedMap<NumberPair, [UInt8]>
    let blocks: Blocks
    let openFiles: ReplicatedMap<UInt64, OpenFile>
    let locks: ReplicatedMap<UInt64, [FileLock]>
    let orphans: ReplicatedSortedMap<NumberPair, Int>
    let usedBytes: Int
    let orphanBytes: Int

    /// Returns a sentence for each broken rule.
    func violations() -> [String] {
        checkNames() + checkReachability() + checkContents() + checkSpace() + checkOpenFiles() + checkLocks()
    }

    /// Each name is listed and has a file, and the counts of links and of entries are those of the names.
    private func checkNames() -> [String] {
        var violations: [String] = []
        // The root has no name, but its ".." is a link to itself.
        var linkCounts = [Location.root: 2]
        var entryCounts: [UInt64: Int] = [:]
        for (name, link) in links {
            let label = "The name \"\(String(decoding: name.bytes, as: UTF8.self))\" in directory \(name.directory)"
            if listings[NumberPair(name.directory, link.position)] != name.bytes {
                violations.append("\(label) is not listed.")
            }
            guard let inode = inodes[link.file], inodes[name.directory]?.isDirectory == true else {
                violations.append("\(label) has lost its file or its directory.")
                continue
            }
            entryCounts[name.directory, default: 0] += 1
            linkCounts[link.file, default: 0] += inode.isDirectory ? 2 : 1
            guard inode.isDirectory else { continue }
            linkCounts[name.directory, default: 0] += 1
            if inode.parent != name.directory { violations.append("\(label) is a directory with another parent.") }
        }
        if listings.count != links.count { violations.append("\(links.count) names have \(listings.count) listings.") }
        for (id, inode) in inodes {
            let linkCount = linkCounts[id, default: 0]
            if inode.attributes.linkCount != linkCount {
                violations.append("File \(id) has \(linkCount) links, and counts \(inode.attributes.linkCount).")
            }
            let entryCount = entryCounts[id, default: 0]
            if inode.isDirectory, inode.attributes.size != entryCount {
                violations.append("Directory \(id) has \(entryCount) entries, and counts \(inode.attributes.size).")
            }
        }
        return violations
    }

    /// The parents of each directory that has a name lead to the root.
    private func checkReachability() -> [String] {
        inodes.compactMap { id, inode in
            guard inode.isDirectory, inode.attributes.linkCount > 0 else { return nil }
            // A path with more steps than there are inodes runs in a circle.
            let ancestors = sequence(first: id) { inodes[$0]?.parent }.prefix(inodes.count)
            return ancestors.contains(Location.root) ? nil : "Directory \(id) cannot be reached from the root."
        }
    }

    /// Each file has a content of its own, whose blocks end within the file and have the size that the file counts.
    private func checkContents() -> [String] {
        var violations: [String] = []
        var contents = Set<UInt64>()
        for (id, inode) in inodes {
            if !contents.insert(inode.content).inserted { violations.append("File \(id) shares its content.") }
            var storedBytes = 0
            for (key, block) in blocks.values[NumberPair(inode.content, 0).onward] {
                storedBytes += block.count
                let end = Int(key.second) * Blocks.blockBytes + block.count
                if block.count > Blocks.blockBytes || end > inode.attributes.size {
                    violations.append("Block \(key.second) of file \(id) is too long.")
                }
            }
            if inode.attributes.storedBytes != storedBytes {
                violations.append("File \(id) has \(storedBytes) bytes, and counts \(inode.attributes.storedBytes).")
            }
        }
        return violations
    }

    /// The orphans are exactly the files that have no name and are not open, and each file is charged once.
    private func checkSpace() -> [String] {
        var violations: [String] = []
        var actualUsedBytes = 0
        var actualOrphanBytes = 0
        var orphanCount = 0
        for (id, inode) in inodes {
            let isOrphan = inode.attributes.linkCount == 0 && inode.openCount == 0
            guard isOrphan else {
                if inode.orphanedAt != nil { violations.append("File \(id) is in use, but is marked as an orphan.") }
                actualUsedBytes += inode.charge
                continue
            }
            let listedCharge = inode.orphanedAt.flatMap { orphans[NumberPair($0, id)] }
            if listedCharge != inode.charge { violations.append("The orphan \(id) is not listed with its charge.") }
            actualOrphanBytes += inode.charge
            orphanCount += 1
        }
        if orphans.count != orphanCount { violations.append("\(orphanCount) orphans have \(orphans.count) entries.") }
        if usedBytes != actualUsedBytes { violations.append("\(actualUsedBytes) used bytes count as \(usedBytes).") }
        if orphanBytes != actualOrphanBytes {
            violations.append("\(actualOrphanBytes) bytes of orphans count as \(orphanBytes).")
        }
        return violations
    }

    /// Each handle has a file, and each file counts its handles.
    private func checkOpenFiles() -> [String] {
        var violations: [String] = []
        var openCounts: [UInt64: Int] = [:]
        for (handle, open) in openFiles {
            openCounts[open.file, default: 0] += 1
            if inodes[open.file] == nil { violations.append("Handle \(handle) has lost its file.") }
        }
        for (id, inode) in inodes {
            let writerCount = openFiles.values.count { $0.file == id && $0.writer != nil }
            if inode.writerCount != writerCount {
                violations.append("File \(id) has \(writerCount) writers, and counts \(inode.writerCount).")
            }
        }
        for (id, inode) in inodes where inode.openCount != openCounts[id, default: 0] {
            violations.append("File \(id) has \(openCounts[id, default: 0]) handles, and counts \(inode.openCount).")
        }
        return violations
    }

    /// Each lock is held through an open handle of its file. No two locks conflict, and the locks of one owner do not overlap.
    private func checkLocks() -> [String] {
        var violations: [String] = []
        for (file, held) in locks {
            if held.isEmpty { violations.append("File \(file) counts as locked, but has no lock.") }
            for (index, lock) in held.enumerated() {
                if openFiles[lock.handle]?.file != file {
                    violations.append("A lock of file \(file) has lost its handle.")
                }
                for other in held[..<index] {
                    let isDuplicate = lock.hasOwner(of: other) && lock.overlaps(other)
                    if isDuplicate || lock.conflicts(with: other) {
                        violations.append("File \(file) has both \(lock) and \(other).")
                    }
                }
            }
        }
        return violations
    }
}
