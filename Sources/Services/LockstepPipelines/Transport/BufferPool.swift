import CLockstep
import Glibc
import Lockstep
import Synchronization

/// The shared memory that this process writes. Using it again is ten times as fast as getting new pages from the kernel.
enum BufferPool {
    /// The most files that the pool keeps. Each takes a descriptor, and a search for a free file tests the lock of each.
    private static let filesMax = 64
    /// The most bytes that the pool keeps. They are not available to other processes, even if no reader needs them.
    private static let bytesMax = 512 << 20
    /// The time after which an unused file is given up, so that an idle process returns its memory.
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
            var number: Int32 = -1
            var start: UnsafeMutableRawPointer?
            let result = lockstep_region_create("lockstep-value", capacity, &number, &start)
            guard result == 0 else { throw .noRoom(for: capacity, errno: -result) }
            descriptor = Descriptor(owning: number)
            memory = .init(start: start, count: capacity)
        }

        deinit { munmap(memory.baseAddress, memory.count) }

        /// True if no reader has the file, because no descriptor or mapping holds a shared lock on it.
        var isFree: Bool { flock(descriptor.number, LOCK_EX | LOCK_NB) == 0 && flock(descriptor.number, LOCK_UN) == 0 }
    }

    /// Fills a buffer.
    struct Writer {
        let count: Int
        private(set) var written = 0
        private let file: File

        init(count: Int) throws(PipelineError) {
            // Capacities are powers of two, so that values of similar sizes can use the same file.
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
                lent.append((file, LocalClock.now))
                while lent.count > filesMax || lent.reduce(0, { $0 + $1.file.reserved }) > bytesMax {
                    lent.removeFirst()
                }
            }
            return SharedBuffer(reader, count: count)
        }
    }

    /// Gives up the files that have not been written for some seconds. Their readers keep them as long as they need them.
    static func trim() { lent.withLock { $0.removeAll { $0.time < LocalClock.now - idleNanosecondsMax } } }
}
