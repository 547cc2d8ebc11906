import LockstepStorage

/// A name, and the directory that has it.
@Wire
struct Name: Codable, Sendable, Hashable {
    let directory: UInt64
    let bytes: [UInt8]
}

extension Name: StoredKey {
    static var storedKeyForm: String { "Name" }

    func appendStoredKey(to key: inout [UInt8]) {
        directory.appendStoredKey(to: &key)
        bytes.appendStoredKey(to: &key)
    }

    init?(storedKey key: inout ArraySlice<UInt8>) {
        guard let directory = UInt64(storedKey: &key), let bytes = [UInt8](storedKey: &key) else { return nil }
        self.init(directory: directory, bytes: bytes)
    }
}

/// The file that a name stands for, and the position of the name in its directory.
@Wire
struct Link: Codable, Sendable {
    var file: UInt64
    /// The place of the name in listings, which stays the same when the name gets another file.
    let position: UInt64
}
