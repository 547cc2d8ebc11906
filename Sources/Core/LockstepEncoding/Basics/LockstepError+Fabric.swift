import LockstepFabric

extension LockstepError {
    /// Creates the error for a fabric that cannot be set up, or has no room.
    package init(_ error: FabricError) {
        // A supervisor starts the process again only if the code does not blame its configuration or its host.
        let lasting: Code = error.isConfiguration ? .invalidConfiguration : .unsupportedHost
        self.init(error.isTemporary ? .rendezvousFailed : lasting, error.description, cause: error)
    }
}
