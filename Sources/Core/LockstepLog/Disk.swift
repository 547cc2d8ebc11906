import Glibc

/// The files of one data directory, real or simulated. Every method may block.
package protocol Disk: Sendable {
    /// The absolute path of the directory.
    var path: String { get }

    /// The unit of writing, in bytes: a crash damages no block but those that were being written.
    var blockBytes: Int { get }

    /// Creates the directory if it is missing, and keeps other writers out until the result is released.
    ///
    /// - Throws: ``LogError/locked(_:)`` if another writer has it.
    func lock() throws(LogError) -> any Sendable

    /// Returns the names of the files.
    func list() throws(LogError) -> [String]

    /// Opens a file. A missing one is created for writing, and is ``LogError/damaged(_:_:)`` for reading.
    ///
    /// - Parameter isDirect: True if all accesses are whole blocks of a ``BlockBuffer``, and so may bypass the cache.
    func open(_ name: String, forWriting: Bool, isDirect: Bool) throws(LogError) -> any DiskFile

    func remove(_ name: String) throws(LogError)

    /// Makes the names of the files durable.
    func sync() throws(LogError)

    /// Returns another directory of the same host.
    func directory(at path: String) -> any Disk

    /// True if other programs can delete or replace the files.
    var isExposed: Bool { get }

    /// The size of the disk, and the room that is left on it; nil if they are unknown.
    var space: (totalBytes: Int, freeBytes: Int)? { get }
}

extension Disk {
    package var isExposed: Bool { false }
    package var space: (totalBytes: Int, freeBytes: Int)? { nil }

    /// Throws unless the directory is missing or empty.
    package func checkIsUnused() throws(LogError) {
        let names: [String]
        do {
            names = try list()
        } catch {
            guard case .failed(_, _, errno: ENOENT) = error else { throw error }
            return
        }
        guard names.allSatisfy({ $0 == "lost+found" }) else { throw .notEmpty(path) }
    }

    /// Returns a range of a file that begins at a block, as far as the file goes. The read leaves the cache as it is.
    package func read(_ bytes: Range<Int>, of name: String) throws(LogError) -> [UInt8] {
        let buffer = BlockBuffer()
        let blocks = bytes.lowerBound..<bytes.upperBound.roundedUp(to: blockBytes)
        try open(name, forWriting: false, isDirect: true).read(blocks, into: buffer)
        return withExtendedLifetime(buffer) { Array(buffer[0..<min(buffer.count, bytes.count)]) }
    }

    /// Calls `body` with a closure that writes and syncs one block of a scratch file, as a commit does with the log.
    package func withTrialWrite<Value>(_ body: (_ write: () throws -> Void) throws -> Value) throws -> Value {
        let name = "probation"
        let file = try open(name, forWriting: true, isDirect: true)
        // A file that stays is used again by the next trial.
        defer { try? remove(name) }
        let block = BlockBuffer()
        block.append(zeros: BlockBuffer.alignment)
        return try body {
            try file.write(block.bytes, at: 0)
            try file.sync()
        }
    }
}

/// An open file, which is closed when it is released.
package protocol DiskFile: Sendable {
    func size() throws(LogError) -> Int

    /// Reads some bytes, and returns their number: 0 only at the end of the file.
    func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) throws(LogError) -> Int

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(LogError)
    /// Gives an empty file space that reads as zeros, without writing that space. Returns false if that has failed.
    func allocate(bytes: Int) -> Bool

    /// Begins to move the written bytes to the disk, after the bytes of the last such call have arrived. This makes nothing durable.
    func startWriteback() throws(LogError)

    /// Makes the contents durable. After a failure they are unknown, whatever a later call reports.
    func sync() throws(LogError)

    /// False if the path with which the file was opened no longer leads to it.
    var isInPlace: Bool { get }
}

extension DiskFile {
    package var isInPlace: Bool { true }

    package func allocate(bytes: Int) -> Bool { false }

    package func startWriteback() throws(LogError) {}

    /// Writes the next piece of a long file. The caller syncs the file after the last piece.
    ///
    /// Commits on the same disk would wait for one long flush at the end, so the bytes go to the disk in steps. Most steps
    /// are not syncs, because a sync stops the writer for a commit of the file system's journal.
    func writeInSteps(_ piece: UnsafeRawBufferPointer, at offset: Int) throws(LogError) {
        let writebackBytes = 1 << 20
        // Some file systems ignore a writeback, and a disk may keep the bytes in its own cache.
        let syncBytes = 8 << 20
        func completes(_ stepBytes: Int) -> Bool { (offset + piece.count) / stepBytes > offset / stepBytes }

        try write(piece, at: offset)
        if completes(syncBytes) {
            try sync()
        } else if completes(writebackBytes) {
            try startWriteback()
        }
    }

    /// Reads a range of the file into a buffer, as far as the file goes. A sector that the disk cannot read is damage.
    func read(_ range: Range<Int>, into buffer: BlockBuffer) throws(LogError) {
        let count = try min(range.upperBound, size()) - range.lowerBound
        buffer.removeAll()
        while buffer.count < count {
            // A direct read asks for whole blocks, also of a file that was cut in the middle of one.
            let room = buffer.room(for: min(range.count, count.roundedUp(to: BlockBuffer.alignment)) - buffer.count)
            do {
                let read = try read(into: room, at: range.lowerBound + buffer.count)
                guard read > 0 else { return }
                buffer.count += read
            } catch {
                guard case .failed(_, let path, errno: EIO) = error else { throw error }
                throw .damaged(path, "the disk cannot read a sector of it")
            }
        }
    }
}
