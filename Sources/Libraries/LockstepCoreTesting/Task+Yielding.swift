extension Task<Never, Never> {
    /// Lets other tasks run while a test polls for a state. Unlike `yield()`, it lets the test's time limit end the polling.
    package static func yieldUnlessCancelled() async throws {
        try checkCancellation()
        await yield()
    }
}
