import Lockstep
import LockstepLog

extension Manifest {
    /// Returns the manifest of a data directory, from which a command takes its defaults; nil if the directory is new or cannot be read.
    ///
    /// The node or mirror that opens the directory afterwards reports or repairs any damage.
    ///
    /// - Throws: ``LockstepError`` if the directory has another format. Such a directory must not pass for a new one.
    static func find(in directory: String) throws(LockstepError) -> Manifest? {
        do {
            return try LogStore.open(LocalDisk(directory), .read).manifest
        } catch {
            switch error {
            case .olderFormat, .newerFormat: throw LockstepError(error)
            default: return nil
            }
        }
    }
}
