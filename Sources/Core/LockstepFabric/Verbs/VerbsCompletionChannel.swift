/// The descriptor on which a device announces the waking writes for one thread. That thread sleeps on it together with its sockets.
final class VerbsCompletionChannel: Sendable {
    let handle: VerbsHandle
    private let descriptor: Int32
    private let sockets: FabricSockets

    init(on device: VerbsHandle, among sockets: FabricSockets) throws(FabricError) {
        (handle, descriptor) = try VerbsHandle.channel(on: device)
        self.sockets = sockets
        try sockets.add(descriptor, carriesData: false) { [handle, descriptor, weak sockets] in
            if !handle.takeAnnouncements() { sockets?.remove(descriptor) }
        }
    }

    deinit { sockets.remove(descriptor) }
}
