import FoundationEssentials
import Glibc
import LockstepStore
import Synchronization

/// A file that one thread may extend while another thread reads it.
final class DumpFile: Sendable {
    /// The size of one read.
    static let chunkBytes = 256 << 10

    let path: String
    private let descriptor: Int32
    private let end: Atomic<Int>

    private init(_ path: String, flags: Int32) throws {
        let descriptor = open(path, flags | O_CLOEXEC | O_NONBLOCK, 0o600)
        guard descriptor >= 0 else { throw Self.failure(at: path) }
        self.path = path
        self.descriptor = descriptor
        end = Atomic(lseek(descriptor, 0, SEEK_END))
        guard size >= 0 else {
            throw MigrationError("\"\(path)\" is a pipe, and a dump is read twice. Save it as a file.")
        }
    }

    convenience init(reading path: String) throws { try self.init(path, flags: O_RDONLY) }

    /// Creates a new file whose name begins with a path.
    convenience init(near path: String) throws {
        try self.init("\(path).\(UInt32.random(in: 0 ... .max)).partial", flags: O_RDWR | O_CREAT | O_EXCL)
    }

    /// Creates a file in the temporary directory that ends with this value or with the process.
    static func temporary() throws -> DumpFile {
        let file = try DumpFile(near: FileManager.default.temporaryDirectory.appending(path: "lockstep-dump").path)
        unlink(file.path)
        return file
    }

    deinit { close(descriptor) }

    private static func failure(at path: String) -> MigrationError {
        MigrationError("The file \"\(path)\" cannot be used: \(String(cString: strerror(errno))).")
    }

    var size: Int { end.load(ordering: .acquiring) }

    func append(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { pwrite(descriptor, $0.baseAddress, $0.count, size) }
            guard count > 0 else { throw Self.failure(at: path) }
            rest.removeFirst(count)
            end.add(count, ordering: .releasing)
        }
    }

    /// Returns the first bytes of a range, and takes them off that range; none if the range is empty.
    func readChunk(of range: inout Range<Int>) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: min(range.count, Self.chunkBytes))
        guard pread(descriptor, &bytes, bytes.count, range.lowerBound) == bytes.count else {
            throw Self.failure(at: path)
        }
        range = range.dropFirst(bytes.count)
        return bytes
    }

    /// Makes the file durable, and gives it its final name.
    func publish(as name: String) throws {
        guard fsync(descriptor) == 0, rename(path, name) == 0 else { throw Self.failure(at: name) }
        let folder = open(URL(filePath: name).deletingLastPathComponent().path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(folder) }
        guard fsync(folder) == 0 else { throw Self.failure(at: name) }
    }

    func makeReader() throws -> DumpReader {
        var rest = 0..<size
        return try DumpReader { try self.readChunk(of: &rest) }
    }
}
