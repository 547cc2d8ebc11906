import CLockstep
import Glibc

/// Wakes the threads of a node when a peer's waking write has come: they sleep on words, and a device signals
/// completions on a descriptor.
package final class VerbsWaker: Sendable {
    let channel: VerbsHandle
    private let descriptor: Int32
    private let wakers: [FabricWaker]
    /// A descriptor that is readable from ``end()`` on.
    let leaving: Int32
    private let leave: Int32

    init(_ device: VerbsHandle, own: SharedMemoryRegion) throws(FabricError) {
        (channel, descriptor) = try VerbsHandle.channel(on: device)
        wakers = FabricChannel.all(pollers: PollerPartition.count).map { own.waker(of: $0) }
        var reader: Int32 = -1
        var writer: Int32 = -1
        let result = lockstep_wake_pair(&reader, &writer)
        guard result == 0 else {
            throw .system(
                "A pair of descriptors cannot be allocated", -result,
                mend: "Raise the limit on open files of this process."
            )
        }
        leaving = reader
        leave = writer
    }

    deinit {
        close(leaving)
        close(leave)
    }

    /// Wakes the thread that each device event is for, until ``end()``. It blocks: run it on a thread of its own.
    package func serve() {
        while true {
            var waits = [
                pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0),
                pollfd(fd: leaving, events: Int16(POLLIN), revents: 0),
            ]
            guard poll(&waits, 2, -1) > 0 else { continue }
            if waits[1].revents != 0 { return }
            // The descriptor of a removed device reports an error for ever.
            guard waits[0].revents == Int16(POLLIN) else { return }
            var tag: UInt64 = 0
            while lockstep_verbs_announced(channel.pointer, &tag) == 0 { wakers[Int(tag)].wake() }
        }
    }

    /// Makes a current or later call of ``serve()`` return. The port calls this when its last reference goes.
    package func end() {
        var byte: UInt8 = 0
        // If the pipe is full, it already signals the end.
        _ = write(leave, &byte, 1)
    }
}
