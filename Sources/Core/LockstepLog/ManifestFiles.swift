/// The two files that hold the manifest. Both are written each time, in turn: neither a crash nor damage to one loses a change
/// that was reported as durable.
///
/// A file has a whole manifest, and then amendments. Its header covers all these parts, so a file that has lost an amendment is
/// damaged, and does not pass for an older manifest. `docs/internals/log-format.md` has the bytes.
struct ManifestFiles {
    /// The byte offsets of the header's words.
    private enum Header {
        static let checksum = 0
        static let size = 8
        static let format = 16
        static let revision = 24
        /// The end of the words that all formats have.
        static let commonEnd = 32
        static let partsSize = 32
        static let partsChecksum = 40
        static let end = 48
    }

    /// The contents that this process has written to both files.
    private struct Written {
        /// The size of the first part, which is the whole manifest.
        let wholeSize: Int
        var partsSize = 0
        var partsChecksum: UInt64 = 0
        var headerChecksum: UInt64 = 0
    }

    private let disk: any Disk
    private let coding: ManifestCoding
    /// The copy that was read comes last, since the other may be torn.
    private(set) var names = ["manifest-a", "manifest-b"]
    private(set) var damaged: [String] = []
    private var revision: UInt64 = 0
    private var hasSyncedNames = false
    private var written: Written?

    init(on disk: any Disk, _ coding: ManifestCoding) {
        self.disk = disk
        self.coding = coding
    }

    // MARK: - Reading

    /// Returns the newest intact copy; nil if there is none.
    mutating func read(among files: [String]) throws(LogError) -> Manifest? {
        var newest: Manifest?
        for name in names {
            guard files.contains(name), let copy = try read(name) else {
                damaged.append(name)
                continue
            }
            if copy.revision > revision {
                newest = copy.manifest
                revision = copy.revision
                names = names.filter { $0 != name } + [name]
            }
        }
        return newest
    }

    private func read(_ name: String) throws(LogError) -> (manifest: Manifest, revision: UInt64)? {
        let buffer = BlockBuffer()
        do {
            try disk.open(name, forWriting: false, isDirect: false).read(0..<Int.max, into: buffer)
        } catch {
            guard case .damaged = error else { throw error }
            return nil
        }
        guard buffer.count >= Header.commonEnd else { return nil }
        let size = Int(clamping: buffer[word: Header.size])
        guard (Header.commonEnd...buffer.count).contains(size),
            buffer[word: Header.checksum] == buffer.checksum(of: Header.size..<size)
        else { return nil }
        let format = buffer[word: Header.format]
        guard format >= Manifest.format else { throw .olderFormat(disk.path, format: format) }
        guard format <= Manifest.format else { throw .newerFormat(disk.path, format: format) }
        return decodeParts(in: buffer).map { ($0, buffer[word: Header.revision]) }
    }

    /// Returns the manifest of a file with all its amendments; nil if any part is damaged.
    private func decodeParts(in buffer: BlockBuffer) -> Manifest? {
        guard buffer.count >= Header.end, buffer[word: Header.partsSize] <= buffer.count - Header.end else {
            return nil
        }
        var rest = Header.end..<Header.end + Int(buffer[word: Header.partsSize])
        guard buffer[word: Header.partsChecksum] == buffer.checksum(of: rest) else { return nil }
        var manifest: Manifest?
        while !rest.isEmpty {
            guard rest.count >= 8 else { return nil }
            let size = Int(clamping: buffer[word: rest.lowerBound])
            let start = rest.lowerBound + 8
            guard size <= rest.upperBound - start, let part = coding.decode(Array(buffer[start..<start + size])) else {
                return nil
            }
            if manifest == nil { manifest = part } else { manifest?.amend(with: part) }
            rest = start + size..<rest.upperBound
        }
        return manifest
    }

    // MARK: - Writing

    /// True if this process has written both files, so that they are known to be equal.
    var isWritten: Bool { written != nil }

    /// True until the amendments are as large as the whole manifest. By then they have paid for writing it again.
    var takesAmendment: Bool {
        guard let written else { return false }
        return written.partsSize < 2 * written.wholeSize
    }

    /// Notes that the names of some files are durable.
    mutating func noteSynced(_ files: [String]) { hasSyncedNames = names.allSatisfy { files.contains($0) } }

    /// Replaces the contents of both files.
    mutating func write(_ manifest: Manifest) throws(LogError) { try write(manifest, after: nil) }

    /// Adds an amendment to both files.
    mutating func amend(with amendment: Manifest) throws(LogError) {
        precondition(isWritten, "an amendment must follow a whole manifest of the same process")
        try write(amendment, after: written)
    }

    private mutating func write(_ manifest: Manifest, after former: Written?) throws(LogError) {
        let bytes = coding.encode(manifest)
        let part = BlockBuffer()
        part.append(word: UInt64(bytes.count))
        part.append(bytes)
        var next = former ?? Written(wholeSize: part.count)
        let offset = Header.end + next.partsSize
        next.partsSize += part.count
        next.partsChecksum = part.checksum(of: 0..<part.count, after: next.partsChecksum)
        revision += 1

        let header = BlockBuffer()
        header.append(zeros: Header.end)
        header[word: Header.size] = UInt64(Header.end)
        header[word: Header.format] = Manifest.format
        header[word: Header.revision] = revision
        header[word: Header.partsSize] = UInt64(next.partsSize)
        header[word: Header.partsChecksum] = next.partsChecksum
        next.headerChecksum = header.checksum(of: Header.size..<Header.end)
        header[word: Header.checksum] = next.headerChecksum

        for name in names {
            let file = try disk.open(name, forWriting: true, isDirect: false)
            try file.write(part.bytes, at: offset)
            try file.write(header.bytes, at: 0)
            try file.sync()
            if !hasSyncedNames { try disk.sync() }
        }
        withExtendedLifetime((part, header)) {}
        hasSyncedNames = true
        written = next
    }

    /// Returns the name of a copy that is missing, or is not the one that this process has written.
    func findReplaced() -> String? { names.first { isReplaced($0) } }

    private func isReplaced(_ name: String) -> Bool {
        guard isWritten || !damaged.contains(name) else { return false }
        let file: any DiskFile
        do {
            file = try disk.open(name, forWriting: false, isDirect: false)
        } catch {
            // A missing file counts as damaged. Any other error, as for a lack of descriptors, says nothing about the file.
            if case .damaged = error { return true }
            return false
        }
        guard let written else { return false }
        var checksum: UInt64 = 0
        // A failed read does not show that the file was replaced. The next check reads again.
        let count = withUnsafeMutableBytes(of: &checksum) { try? file.read(into: $0, at: Header.checksum) }
        return count != nil && checksum != written.headerChecksum
    }
}
