/// A file of the database that holds a snapshot's stored maps. It never changes, so consecutive snapshots share most such files.
package struct DatabaseFile: Sendable, Hashable, Codable {
    /// The name in the data directory.
    package internal(set) var file: String
    /// The name that the database has given the file.
    package let name: String
    /// A random number that all copies of the file share.
    ///
    /// Different files can have the same name, size and checksum, for example if they hold pages that end with their own CRC32C.
    package let identity: UInt64
    package fileprivate(set) var bytes = 0
    /// The CRC32C of the file.
    package fileprivate(set) var checksum: UInt64 = 0

    /// True for the large files, whose damage the database notices when it reads them. It may not notice damage in its other files.
    package var hasRows: Bool { name.hasSuffix(".sst") || name.hasSuffix(".blob") }

    /// Reads the whole file, and throws if it is damaged.
    func verify(on disk: any Disk) throws(LogError) {
        var reader = try Reader(self, on: disk)
        while try reader.next() != nil {}
    }

    /// The size of the pieces in which a file is read.
    private static let pieceBytes = 1 << 18

    /// Reads a file in pieces, and checks the whole file before it returns the last piece.
    package struct Reader: Sendable {
        private let expected: DatabaseFile
        private let file: any DiskFile
        private let path: String
        private var offset = 0
        private var checksum: UInt64 = 0

        /// Opens a file, and checks its size.
        init(_ expected: DatabaseFile, on disk: any Disk) throws(LogError) {
            self.expected = expected
            path = "\(disk.path)/\(expected.file)"
            file = try disk.open(expected.file, forWriting: false, isDirect: false)
            let size = try file.size()
            guard size == expected.bytes else {
                throw .damaged(path, "it has \(size) bytes instead of \(expected.bytes)")
            }
        }

        /// Returns the next piece; nil after the last piece.
        package mutating func next() throws(LogError) -> [UInt8]? {
            guard offset < expected.bytes else { return nil }
            let buffer = BlockBuffer()
            try file.read(offset..<offset + pieceBytes, into: buffer)
            checksum = buffer.checksum(of: 0..<buffer.count, after: checksum)
            offset += pieceBytes
            guard offset < expected.bytes || checksum == expected.checksum else {
                throw .damaged(path, "it fails its checksum")
            }
            return withExtendedLifetime(buffer) { Array(buffer.bytes) }
        }
    }

    /// Adds a file to a data directory. The file is deleted unless a history names it before the writer is released.
    ///
    /// `@unchecked Sendable`: one thread writes, and hands the finished writer on.
    package final class Writer: @unchecked Sendable {
        package private(set) var result: DatabaseFile
        private let pin: LogStore.Pin
        /// Nil once the file is finished, since a snapshot may have thousands of files.
        private var file: (any DiskFile)?

        /// Begins a copy of a file.
        package init(named name: String, identity: UInt64, in store: LogStore) throws(LogError) {
            pin = store.pinNewFile(LogStore.databasePrefix)
            result = DatabaseFile(file: pin.files[0], name: name, identity: identity)
            file = try store.disk.open(result.file, forWriting: true, isDirect: false)
        }

        /// Makes a hard link to a file in a folder of the same file system, and finishes that link.
        package init(linking name: String, in folder: LocalDisk, into store: LogStore) throws(LogError) {
            pin = store.pinNewFile(LogStore.databasePrefix)
            result = DatabaseFile(file: pin.files[0], name: name, identity: .random(in: .min ... .max))
            try folder.link(name, to: "\(store.disk.path)/\(result.file)")
            let file = try store.disk.open(result.file, forWriting: true, isDirect: false)
            let buffer = BlockBuffer()
            repeat {
                try file.read(result.bytes..<result.bytes + pieceBytes, into: buffer)
                count(buffer)
            } while buffer.count > 0
            try file.sync()
        }

        package func append(_ piece: [UInt8]) throws(LogError) {
            let buffer = BlockBuffer()
            buffer.append(piece)
            try file?.writeInSteps(buffer.bytes, at: result.bytes)
            count(buffer)
        }

        private func count(_ piece: BlockBuffer) {
            result.checksum = piece.checksum(of: 0..<piece.count, after: result.checksum)
            result.bytes += piece.count
        }

        /// Lets the disk begin to write the contents, so that the ``finish()`` of several files shares one wait.
        package func startWriteback() throws(LogError) { try file?.startWriteback() }

        /// Makes the contents durable. The name becomes durable with the next layer that is finished.
        package func finish() throws(LogError) { try file.take()?.sync() }
    }
}

extension Sequence<DatabaseFile> {
    /// The size of all files.
    package var bytes: Int { reduce(0) { $0 + $1.bytes } }
}
