import CLockstep
import Glibc

/// The descriptor on which a device announces the waking writes for one thread. That thread sleeps on it together with its sockets.
final class VerbsCompletionChannel: Sendable {
    let handle: VerbsHandle
    private let descriptor: Int32
    private let sockets: FabricSockets

    init(on device: VerbsHandle, among sockets: FabricSockets) throws(FabricError) {
        (handle, descriptor) = try VerbsHandle.channel(on: device)
        self.sockets = sockets
        try sockets.add(descriptor, carriesData: false) { [handle, descriptor, weak sockets] in
            var result: Int32
            repeat { result = lockstep_verbs_take_announcement(handle.pointer) } while result == 0
            // The descriptor of a removed device reports an error for ever.
            if result != -EAGAIN, result != -EINTR { sockets?.remove(descriptor) }
        }
    }

    deinit { sockets.remove(descriptor) }
}
