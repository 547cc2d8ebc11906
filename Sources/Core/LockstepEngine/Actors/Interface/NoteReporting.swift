/// An actor of the runtime whose notes appear in the status of its group.
package protocol NoteReporting: ReplicatedActor {
    /// Returns the present notes. The method must be quick, and must not change the state.
    func notes() -> [StatusNote]
}

extension NoteReporting {
    /// Runs the actor's own method in its isolation.
    nonisolated func readNotes() -> [StatusNote] { inIsolation { $0.notes() } }
}
