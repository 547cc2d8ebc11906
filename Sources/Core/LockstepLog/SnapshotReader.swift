/// Reads the frames of a layer of a snapshot.
package struct SnapshotReader: Sendable {
    private typealias Header = Snapshot.FrameHeader

    private let layer: Snapshot.Layer
    private let file: any DiskFile
    private let path: String
    private var offset = 0
    private var checksum: UInt64 = 0

    init(_ layer: Snapshot.Layer, on disk: any Disk) throws(LogError) {
        path = "\(disk.path)/\(layer.file)"
        self.layer = layer
        file = try disk.open(layer.file, forWriting: false, isDirect: false)
    }

    /// Returns the next frame; nil after the last frame.
    package mutating func next() throws(LogError) -> [UInt8]? {
        guard offset < layer.bytes else { return nil }
        let buffer = BlockBuffer()
        try file.read(offset..<offset + Header.end, into: buffer)
        let bytesLeft = layer.bytes - offset - Header.end
        guard buffer.count == Header.end, buffer[word: Header.size] <= bytesLeft else { throw damage }

        let end = offset + Header.end + Int(buffer[word: Header.size])
        try file.read(offset..<end, into: buffer)
        guard buffer.count == end - offset else { throw damage }
        let frameChecksum = buffer[word: Header.checksum]
        guard frameChecksum == buffer.checksum(of: Header.size..<buffer.count, after: checksum) else { throw damage }
        // The manifest has the checksum of the last frame, which shows that this is the file that the manifest means.
        let isLastFrame = end == layer.bytes
        if isLastFrame, frameChecksum != layer.checksum { throw damage }

        offset = end
        checksum = frameChecksum
        return Array(buffer[Header.end..<buffer.count])
    }

    private var damage: LogError { .damaged(path, "the frame at byte \(offset) fails its checksum") }
}
