import CLockstep
import Glibc
import Synchronization

/// The means by which any thread wakes the one thread that waits for some sockets.
@_documentation(visibility: internal)
public final class PollWake: Sendable {
    private struct Ends {
        var reader: Descriptor
        var writer: Descriptor
    }

    private let ends: Mutex<Ends?>

    package init() throws(RendezvousError) {
        var reader: Int32 = -1
        var writer: Int32 = -1
        let result = lockstep_wake_pair(&reader, &writer)
        guard result == 0 else { throw .system(call: "pipe2", errno: -result) }
        ends = Mutex(
            Ends(reader: Descriptor(owning: reader), writer: Descriptor(owning: writer)))
    }

    /// The descriptor that the woken thread polls; -1, which poll ignores, once it is closed.
    package var reader: Int32 {
        ends.withLock { $0?.reader.number ?? -1 }
    }

    /// Ends the present wait of that thread, or else its next wait.
    public func wake() {
        ends.withLock { ends in
            guard let ends else { return }
            var byte: UInt8 = 1
            // If the pipe is full, the reader wakes without this byte.
            _ = write(ends.writer.number, &byte, 1)
        }
    }

    /// Forgets earlier wakes; only the woken thread calls it, before it checks for work.
    package func clear() {
        withUnsafeTemporaryAllocation(byteCount: 64, alignment: 1) { scratch in
            while read(reader, scratch.baseAddress, scratch.count) == scratch.count {}
        }
    }

    /// Closes the pipe; only the woken thread calls it, when it will not poll again.
    package func close() {
        ends.withLock { $0 = nil }
    }
}
