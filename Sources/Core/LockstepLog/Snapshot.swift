/// The state of a group at a position of its log. Its first layer has a whole state, and each further layer has the changes since
/// the layer before it: a delta. Consecutive snapshots share their first layers.
package struct Snapshot: Sendable, Hashable, Codable {
    package let position: LogPosition
    package internal(set) var layers: [Layer]
    /// The signed note, if the history is signed.
    var note: String?
    /// The files with the rows of the state's stored maps.
    package internal(set) var databaseFiles: [DatabaseFile] = []

    init(position: LogPosition, layers: [Layer]) {
        self.position = position
        self.layers = layers
    }

    /// A file of frames, whose checksums form a chain.
    package struct Layer: Sendable, Hashable, Codable {
        package internal(set) var file: String
        package internal(set) var bytes = 0
        /// The checksum of the last frame.
        var checksum: UInt64 = 0
    }

    /// The byte offsets of the words before the bytes of a frame.
    enum FrameHeader {
        /// The checksum of the rest of the frame, continued from the checksum of the frame before.
        static let checksum = 0
        static let size = 8
        static let end = 16
    }

    /// The size of all layers.
    package var layerBytes: Int { layers.reduce(0) { $0 + $1.bytes } }

    /// The size of all layers and database files.
    package var bytes: Int { layerBytes + databaseFiles.bytes }

    /// The layer that was written for this snapshot.
    package internal(set) var top: Layer {
        get { layers[layers.count - 1] }
        set { layers[layers.count - 1] = newValue }
    }
}

extension Sequence<Snapshot> {
    /// The size of each file of the snapshots, by name. Snapshots share files.
    var fileSizes: [String: Int] {
        reduce(into: [:]) { sizes, snapshot in
            for layer in snapshot.layers { sizes[layer.file] = layer.bytes }
            for file in snapshot.databaseFiles { sizes[file.file] = file.bytes }
        }
    }
}
