/// Writes the top layer of a snapshot. The file is deleted unless a history names it before the writer is released.
///
/// `@unchecked Sendable`: one thread writes, and hands the finished writer on.
package final class SnapshotWriter: @unchecked Sendable {
    private typealias Header = Snapshot.FrameHeader

    package private(set) var snapshot: Snapshot
    private let disk: any Disk
    /// Nil once the file is finished, since a member may receive thousands of layers.
    private var file: (any DiskFile)?
    private let pin: LogStore.Pin
    private let buffer = BlockBuffer()
    private var databaseWriters: [DatabaseFile.Writer] = []

    init(_ pin: LogStore.Pin, at position: LogPosition, over layers: [Snapshot.Layer], on disk: any Disk)
        throws(LogError)
    {
        self.pin = pin
        self.disk = disk
        snapshot = Snapshot(position: position, layers: layers + [Snapshot.Layer(file: pin.files[0])])
        file = try disk.open(pin.files[0], forWriting: true, isDirect: false)
    }

    package func append(_ frame: [UInt8]) throws(LogError) {
        buffer.removeAll()
        buffer.append(word: 0)
        buffer.append(word: UInt64(frame.count))
        buffer.append(frame)
        var layer = snapshot.top
        layer.checksum = buffer.checksum(of: Header.size..<buffer.count, after: layer.checksum)
        buffer[word: Header.checksum] = layer.checksum
        try file?.writeInSteps(buffer.bytes, at: layer.bytes)
        layer.bytes += buffer.count
        snapshot.top = layer
    }

    /// Gives the snapshot its database files, which must have been finished before this layer.
    ///
    /// - Parameter writers: The writers of those files that no history names yet.
    package func attach(_ files: [DatabaseFile], keeping writers: [DatabaseFile.Writer]) {
        snapshot.databaseFiles = files
        databaseWriters = writers
    }

    /// Makes the file durable.
    package func finish() throws(LogError) {
        try file.take()?.sync()
        try disk.sync()
    }
}
