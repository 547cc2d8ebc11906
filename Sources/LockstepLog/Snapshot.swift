/// A file with the state of a group at a position of its log: a sequence of frames, whose checksums form a chain.
package struct Snapshot: Sendable, Hashable, Codable {
    package let file: String
    package let position: LogPosition
    package fileprivate(set) var bytes = 0
    /// The checksum of the last frame.
    fileprivate var checksum: UInt64 = 0
    /// The signed note, if the history is signed.
    var note: String?

    fileprivate static let frameHeaderSize = 16
}

/// Writes the file of a snapshot. The file is deleted unless a history names it before the writer is released.
///
/// `@unchecked Sendable`: one thread writes, and hands the finished writer on.
package final class SnapshotWriter: @unchecked Sendable {
    package private(set) var snapshot: Snapshot
    private let disk: any Disk
    private let file: any DiskFile
    private let pin: LogStore.Pin
    private let buffer = BlockBuffer()

    init(_ pin: LogStore.Pin, at position: LogPosition, on disk: any Disk) throws(LogError) {
        (self.pin, self.disk, snapshot) = (pin, disk, Snapshot(file: pin.files[0], position: position))
        file = try disk.open(pin.files[0], forWriting: true, isDirect: false)
    }

    package func append(_ frame: [UInt8]) throws(LogError) {
        buffer.removeAll()
        buffer.append(word: 0)
        buffer.append(word: UInt64(frame.count))
        buffer.append(frame)
        snapshot.checksum = buffer.checksum(of: 8..<buffer.count, after: snapshot.checksum)
        buffer[word: 0] = snapshot.checksum
        try file.write(buffer.bytes, at: snapshot.bytes)
        // Each MiB is flushed separately: commits would wait behind one long flush.
        if (snapshot.bytes + buffer.count) >> 20 > snapshot.bytes >> 20 { try file.sync() }
        snapshot.bytes += buffer.count
    }

    /// Makes the file durable.
    package func finish() throws(LogError) {
        try file.sync()
        try disk.sync()
    }
}

/// Reads the frames of a snapshot.
package struct SnapshotReader: Sendable {
    private let snapshot: Snapshot
    private let file: any DiskFile
    private let path: String
    private var offset = 0
    private var checksum: UInt64 = 0

    init(_ snapshot: Snapshot, on disk: any Disk) throws(LogError) {
        (self.snapshot, path) = (snapshot, "\(disk.path)/\(snapshot.file)")
        file = try disk.open(snapshot.file, forWriting: false, isDirect: false)
    }

    /// Returns the next frame; nil behind the last.
    package mutating func next() throws(LogError) -> [UInt8]? {
        guard offset < snapshot.bytes else { return nil }
        let (buffer, header) = (BlockBuffer(), Snapshot.frameHeaderSize)
        try file.read(offset..<offset + header, into: buffer)
        guard buffer.count == header, buffer[word: 8] <= snapshot.bytes - offset - header else { throw damage }
        let end = offset + header + Int(buffer[word: 8])
        try file.read(offset..<end, into: buffer)
        guard buffer.count == end - offset, buffer[word: 0] == buffer.checksum(of: 8..<buffer.count, after: checksum),
            end < snapshot.bytes || buffer[word: 0] == snapshot.checksum
        else { throw damage }
        (offset, checksum) = (end, buffer[word: 0])
        return Array(buffer[header..<buffer.count])
    }

    private var damage: LogError { .damaged(path, "the frame at byte \(offset) fails its checksum") }
}
