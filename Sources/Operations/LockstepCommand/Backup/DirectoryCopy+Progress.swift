import LockstepConsole
import LockstepLog

extension DirectoryCopy {
    /// Fills the directory. The error of a failed copy also names the folder in which it leaves files.
    func showingProgress(in folder: String, _ fill: (DirectoryCopy) throws -> Void) throws {
        let line = ProgressLine()
        defer { line.clear() }
        var copy = self
        copy.noteProgress = { progress in
            switch progress {
            case .copying(let done, let total): line.show("Copying: \(done >> 20) of \(total >> 20) MiB")
            case .verifying: line.show("Verifying the copy")
            }
        }
        do { try fill(copy) } catch { throw ProgramFailure(error, leaving: folder) }
    }
}
