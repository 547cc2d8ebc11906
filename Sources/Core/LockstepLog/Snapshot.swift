/// The state of a group at a position of its log. Its first layer has a whole state, and each further layer has the changes since
/// the layer before it: a delta. Consecutive snapshots share their first layers.
package struct Snapshot: Sendable, Hashable, Codable {
    package let position: LogPosition
    package fileprivate(set) var layers: [Layer]
    /// The signed note, if the history is signed.
    var note: String?

    /// A file of frames, whose checksums form a chain.
    package struct Layer: Sendable, Hashable, Codable {
        package let file: String
        package fileprivate(set) var bytes = 0
        /// The checksum of the last frame.
        fileprivate var checksum: UInt64 = 0
    }

    fileprivate static let frameHeaderSize = 16

    /// The size of all layers.
    package var bytes: Int { layers.reduce(0) { $0 + $1.bytes } }

    /// The layer that was written for this snapshot.
    package fileprivate(set) var top: Layer {
        get { layers[layers.count - 1] }
        set { layers[layers.count - 1] = newValue }
    }
}

extension Snapshot {
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        position = try fields.decode(LogPosition.self, forKey: .position)
        note = try fields.decodeIfPresent(String.self, forKey: .note)
        // Up to format 2, a snapshot had the fields of its only layer.
        layers = try fields.decodeIfPresent([Layer].self, forKey: .layers) ?? [Layer(from: decoder)]
    }
}

/// Writes the top layer of a snapshot. The file is deleted unless a history names it before the writer is released.
///
/// `@unchecked Sendable`: one thread writes, and hands the finished writer on.
package final class SnapshotWriter: @unchecked Sendable {
    package private(set) var snapshot: Snapshot
    private let disk: any Disk
    /// Nil once the file is finished, since a member may receive thousands of layers.
    private var file: (any DiskFile)?
    private let pin: LogStore.Pin
    private let buffer = BlockBuffer()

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
        layer.checksum = buffer.checksum(of: 8..<buffer.count, after: layer.checksum)
        buffer[word: 0] = layer.checksum
        try file?.write(buffer.bytes, at: layer.bytes)
        // Each MiB is flushed separately: commits would wait behind one long flush.
        if (layer.bytes + buffer.count) >> 20 > layer.bytes >> 20 { try file?.sync() }
        layer.bytes += buffer.count
        snapshot.top = layer
    }

    /// Makes the file durable.
    package func finish() throws(LogError) {
        try file.take()?.sync()
        try disk.sync()
    }
}

/// Reads the frames of a layer of a snapshot.
package struct SnapshotReader: Sendable {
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

    /// Returns the next frame; nil behind the last.
    package mutating func next() throws(LogError) -> [UInt8]? {
        guard offset < layer.bytes else { return nil }
        let buffer = BlockBuffer()
        let header = Snapshot.frameHeaderSize
        try file.read(offset..<offset + header, into: buffer)
        guard buffer.count == header, buffer[word: 8] <= layer.bytes - offset - header else { throw damage }
        let end = offset + header + Int(buffer[word: 8])
        try file.read(offset..<end, into: buffer)
        guard buffer.count == end - offset, buffer[word: 0] == buffer.checksum(of: 8..<buffer.count, after: checksum),
            end < layer.bytes || buffer[word: 0] == layer.checksum
        else { throw damage }
        offset = end
        checksum = buffer[word: 0]
        return Array(buffer[header..<buffer.count])
    }

    private var damage: LogError { .damaged(path, "the frame at byte \(offset) fails its checksum") }
}
