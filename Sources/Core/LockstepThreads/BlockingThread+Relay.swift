extension BlockingThread {
    /// Starts the relay thread of some `FabricSockets`. Returns false if that fails; the sockets then try again at their next sleep.
    package static func startRelay(_ body: @escaping @Sendable () -> Void) -> Bool {
        (try? BlockingThread(name: "lockstep-relay", run: body)) != nil
    }
}
