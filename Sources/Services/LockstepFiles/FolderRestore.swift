import Lockstep

extension Files {
    /// Makes a folder or a file what it is in another file system. Returns the number of files and folders that were copied.
    ///
    /// The copy grows under a hidden name, and then takes the place of the present folder in one step. For the root, each of its entries
    /// is such a step.
    package func restore(_ path: String, from past: Files) async throws -> Int {
        var names = path.utf8.split(separator: UInt8(ascii: "/")).map(Array.init).filter { $0 != Array(".".utf8) }
        guard !names.contains(Array("..".utf8)) else { throw FileError(.invalid, Array(path.utf8)) }
        var restore = FolderRestore(from: past.tree, to: tree)
        guard let name = names.popLast() else { return try await restore.replaceRoot() }
        let parent = Location(Location.root, Array(names.joined(separator: "/".utf8)))
        guard let former = try await past.attributes(of: path, followingLink: false) else {
            throw FileError(.notFound, Array(path.utf8))
        }
        guard let directory = try await tree.attributes(at: parent, follows: true) else {
            throw FileError(.notFound, parent.path)
        }
        try await restore.replace(Location(directory.id, name), by: former)
        return restore.copiedCount
    }
}

/// Copies files from one tree into another. It names files by their numbers, so no path can be too long.
private struct FolderRestore {
    /// The bytes of one write.
    private static let pieceBytes = 1 << 20

    let source: FileTree.Handle
    let target: FileTree.Handle
    private(set) var copiedCount = 0
    /// The copies of the files that have several names, by the numbers of the originals.
    private var copies: [UInt64: UInt64] = [:]

    init(from source: FileTree.Handle, to target: FileTree.Handle) {
        self.source = source
        self.target = target
    }

    mutating func replaceRoot() async throws -> Int {
        let root = Location(Location.root)
        let former = try await source.entries(of: root)
        let names = Set(former.map(\.nameBytes))
        for entry in former { try await replace(Location(Location.root, entry.nameBytes), by: entry.attributes) }
        for entry in try await target.entries(of: root) where !names.contains(entry.nameBytes) {
            try await remove(Location(Location.root, entry.nameBytes))
        }
        return copiedCount
    }

    mutating func replace(_ name: Location, by original: FileAttributes) async throws {
        let draft = Location(name.base, Array(".lockstep-undo-\(UInt64.random(in: .min ... .max))".utf8))
        do {
            try await copy(original, to: draft)
            let exists = try await target.attributes(at: name, follows: false) != nil
            try await target.afterMounts { try await $0.move(draft, to: name, exists ? .exchange : .refuse) }
        } catch {
            // The first error says more. If the draft stays, its name tells where it came from.
            try? await remove(draft)
            throw error
        }
        try await remove(draft)
    }

    private mutating func copy(_ original: FileAttributes, to name: Location) async throws {
        if let first = copies[original.id] {
            _ = try await target.afterMounts { try await $0.link(Location(first), as: name) }
            return
        }
        let file = Location(original.id)
        let content = original.kind == .symbolicLink ? try await source.target(ofLink: file) : []
        let new = NewFile(mode: original.mode, user: original.user, group: original.group)
        let id = try await target.afterMounts { try await $0.create(name, new, content: Blob(content)) }.id
        copiedCount += 1
        if original.kind != .directory, original.linkCount > 1 { copies[original.id] = id }
        var change = AttributeChange()
        if original.kind == .directory {
            for entry in try await source.entries(of: file) {
                try await copy(entry.attributes, to: Location(id, entry.nameBytes))
            }
        } else if original.kind == .file {
            try await copyBytes(of: file, to: Location(id))
            change.size = original.size
        }
        // A new file may have taken the group and the set-group-ID bit of its directory.
        change.permissions = original.permissions
        change.group = original.group
        change.accessed = .at(original.accessed)
        change.modified = .at(original.modified)
        _ = try await target.afterMounts { [change] in
            try await $0.setAttributes(change, at: Location(id), follows: false, handle: nil)
        }
    }

    /// Copies the bytes of a file, and leaves out its holes.
    private func copyBytes(of file: Location, to copy: Location) async throws {
        var offset = 0
        while let start = try await source.firstData(in: file, from: offset),
            let end = try await source.endOfData(in: file, from: start)?.offset
        {
            let bytes = try await source.read(file, from: start, count: min(end - start, Self.pieceBytes), handle: nil)
            _ = try await target.afterMounts { try await $0.write(Blob(bytes), to: copy, at: start, handle: nil) }
            offset = start + bytes.count
        }
    }

    /// Removes a name of the target with all that is below it, if the name exists.
    private func remove(_ name: Location) async throws {
        guard let file = try await target.attributes(at: name, follows: false) else { return }
        if file.kind == .directory {
            for entry in try await target.entries(of: Location(file.id)) {
                try await remove(Location(file.id, entry.nameBytes))
            }
        }
        try await target.afterMounts { try await $0.remove(name, isDirectory: nil) }
    }
}
