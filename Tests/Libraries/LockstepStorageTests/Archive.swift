import FoundationEssentials
import LockstepLog
import LockstepStorage
import LockstepTesting

/// Returns a text that depends only on a key, and cannot be compressed. Every eighth text is large enough for a blob file.
func text(for key: Int) -> String {
    let words: UInt64 = key.isMultiple(of: 8) ? 300 : 2
    return (0..<words).map { String(StableHash.mix(UInt64(key) << 32, $0)) }.joined()
}

@Replicated
distributed actor Archive {
    private var texts = StoredMap<Int, String>()
    private var additions = 0

    distributed func add(_ keys: Range<Int>) {
        for key in keys { texts[key, default: ""] += text(for: key) }
        additions += keys.count
    }

    distributed func remove(_ keys: Range<Int>) { for key in keys { texts[key] = nil } }

    /// Returns true if each key of a range was added once, and no other key.
    @Query
    distributed func has(exactly keys: Range<Int>) -> Bool {
        additions == keys.count && texts.elementsEqual(keys) { $0.key == $1 && $0.value == text(for: $1) }
    }
}

extension TestCluster {
    func directory(of name: String) throws -> String { try self[name].configuration.dataDirectory ?? "" }
}

func flipBit(in file: URL) throws {
    var bytes = try Data(contentsOf: file)
    bytes[100] ^= 1
    try bytes.write(to: file)
}

func history(in directory: String) throws -> GroupHistory {
    try LogStore.open(LocalDisk(directory), .read).reader(of: "archive").history
}

/// Returns the paths of the last snapshot's database files whose names have a part.
func databaseFiles(named part: String, in directory: String) throws -> [URL] {
    let files = try history(in: directory).snapshots.last?.databaseFiles ?? []
    return files.filter { $0.name.contains(part) }.map { URL(fileURLWithPath: "\(directory)/\($0.file)") }
}
