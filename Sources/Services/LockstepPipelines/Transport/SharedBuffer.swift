import CLockstep
import Glibc
import Lockstep
import Synchronization

// The unsafe memory of this module is in this file.

/// A large value in shared memory, which no longer changes. Passing it to a process of the same host passes only a descriptor.
///
/// The descriptor has a shared `flock` on its file. The kernel drops that lock with the last copy of the descriptor and the last
/// mapping, in whichever process they are. So the ``BufferPool`` of the writer learns that the memory is free without any message, also
/// when a reader dies.
package final class SharedBuffer: Sendable {
    package let count: Int
    let descriptor: Descriptor

    /// Returns nil if the file is shorter than `count`.
    init?(_ descriptor: Descriptor, count: Int) {
        var status = stat()
        guard fstat(descriptor.number, &status) == 0, count > 0, status.st_size >= count else { return nil }
        self.descriptor = descriptor
        self.count = count
    }

    /// Returns a copy of some bytes.
    func bytes(_ range: Range<Int>) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: range.count) { buffer, filled in
            filled = max(0, pread(descriptor.number, buffer.baseAddress, range.count, range.lowerBound))
        }
    }

    /// The buffer in the memory of this process. It needs no descriptor. A page that this process changes is copied first.
    ///
    /// `@unchecked Sendable`: the object only owns the memory.
    package final class Mapping: @unchecked Sendable {
        package let memory: UnsafeMutableRawBufferPointer

        package init(_ buffer: SharedBuffer) throws(PipelineError) {
            let start = mmap(nil, buffer.count, PROT_READ | PROT_WRITE, MAP_PRIVATE, buffer.descriptor.number, 0)
            guard start != MAP_FAILED else { throw .noRoom(for: buffer.count, errno: errno) }
            memory = UnsafeMutableRawBufferPointer(start: start, count: buffer.count)
        }

        deinit { munmap(memory.baseAddress, memory.count) }
    }
}

/// The shared memory that this process writes. Using it again is ten times as fast as getting new pages from the kernel.
enum BufferPool {
    private static let (filesMax, bytesMax) = (64, 512 << 20)
    private static let idleNanosecondsMax: Int64 = 5_000_000_000
    /// The files that have been lent to readers, the oldest first.
    private static let lent = Mutex<[(file: File, time: Int64)]>([])

    /// A memory file that only this process can write.
    ///
    /// `@unchecked Sendable`: one ``Writer`` at a time has the file, and only while no reader has it.
    fileprivate final class File: @unchecked Sendable {
        let descriptor: Descriptor
        let memory: UnsafeMutableRawBufferPointer
        /// The bytes that have pages, so that writing them cannot raise a signal.
        var reserved = 0

        init(capacity: Int) throws(PipelineError) {
            var (number, start): (Int32, UnsafeMutableRawPointer?) = (-1, nil)
            let result = lockstep_region_create("lockstep-value", capacity, &number, &start)
            guard result == 0 else { throw .noRoom(for: capacity, errno: -result) }
            descriptor = Descriptor(owning: number)
            memory = .init(start: start, count: capacity)
        }

        deinit { munmap(memory.baseAddress, memory.count) }

        var isFree: Bool { flock(descriptor.number, LOCK_EX | LOCK_NB) == 0 && flock(descriptor.number, LOCK_UN) == 0 }
    }

    /// Fills a buffer.
    struct Writer {
        let count: Int
        private(set) var written = 0
        private let file: File

        init(count: Int) throws(PipelineError) {
            let capacity = 1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
            let free = lent.withLock { lent in
                lent.lastIndex { $0.file.memory.count == capacity && $0.file.isFree }.map { lent.remove(at: $0).file }
            }
            self.count = count
            file = if let free { free } else { try File(capacity: capacity) }
            guard file.reserved < count else { return }
            let result = lockstep_region_reserve(file.descriptor.number, 0, count)
            guard result == 0 else { throw .noRoom(for: count, errno: -result) }
            file.reserved = count
        }

        /// Appends bytes, as far as they fit.
        mutating func append(_ bytes: UnsafeRawBufferPointer) {
            let part = UnsafeRawBufferPointer(rebasing: bytes.prefix(count - written))
            UnsafeMutableRawBufferPointer(rebasing: file.memory[written...]).copyMemory(from: part)
            written += part.count
        }

        /// Returns the buffer. The writer must not be used again.
        func finish() -> SharedBuffer? {
            // A lock belongs to an open file, so the readers need one of their own. Without it, the file is used only once.
            let number = open("/proc/self/fd/\(file.descriptor.number)", O_RDONLY | O_CLOEXEC)
            guard number >= 0, case let reader = Descriptor(owning: number), flock(number, LOCK_SH | LOCK_NB) == 0
            else {
                return SharedBuffer(file.descriptor, count: count)
            }
            lent.withLock { lent in
                lent.append((file, now()))
                while lent.count > filesMax || lent.reduce(0, { $0 + $1.file.reserved }) > bytesMax {
                    lent.removeFirst()
                }
            }
            return SharedBuffer(reader, count: count)
        }
    }

    /// Gives up the files that have not been written for some seconds. Their readers keep them as long as they need them.
    static func trim() { lent.withLock { $0.removeAll { $0.time < now() - idleNanosecondsMax } } }
}

extension Value {
    /// Returns a value with a copy of some pieces of memory, or a failure if there is no room for it.
    package init(copying parts: [UnsafeRawBufferPointer]) {
        let count = parts.reduce(0) { $0 + $1.count }
        guard count > Self.inlineBytesMax else {
            self = .bytes(parts.reduce(into: []) { $0.append(contentsOf: $1) })
            return
        }
        do {
            guard count <= Self.bytesMax else {
                throw PipelineError(
                    .invalid, "A value has \(count) bytes; the limit is \(Self.bytesMax). Pass it in several requests.")
            }
            var writer = try BufferPool.Writer(count: count)
            for part in parts { writer.append(part) }
            self = writer.finish().map(Value.buffer) ?? .failure(.noRoom(for: count, errno: errno))
        } catch {
            self = .failure(error as? PipelineError ?? .noRoom(for: count, errno: errno))
        }
    }

    init(encoding value: some Encodable) throws {
        var writer = WireWriter()
        try writer.write(value)
        self = writer.withBytes { Value(copying: [$0]) }
    }

    func decode<Decoded: Decodable>() throws -> Decoded {
        switch self {
        case .bytes(let bytes): return try WireReader.value(in: bytes)
        case .buffer(let buffer):
            let mapping = try SharedBuffer.Mapping(buffer)
            defer { withExtendedLifetime(mapping) {} }
            return try WireReader.value(in: UnsafeRawBufferPointer(mapping.memory))
        case .failure(let error): throw error
        case .kept, .lost: throw PipelineError.misplaced
        }
    }
}

extension PipelineError {
    static func noRoom(for count: Int, errno code: Int32) -> PipelineError {
        PipelineError(
            .invalid,
            """
            Process \(getpid()) has no room for a value of \(count) bytes: \(String(cString: strerror(code))). Give the process more \
            memory or descriptors (`ulimit -n`), or make fewer requests at a time.
            """)
    }

    package static let misplaced = PipelineError(
        .invalid, "A value has not arrived. Run the same version of Lockstep in all processes.")
}
