import Glibc
import Lockstep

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
