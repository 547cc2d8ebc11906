import Lockstep

// The errors that several coordination primitives share.
extension LockstepError {
    static func differs(_ key: String, _ known: Int, _ asked: Int) -> LockstepError {
        LockstepError(
            .differs,
            """
            "\(key)" is in use with \(known), and was asked for with \(asked). Use one number for one name on all members.
            """
        )
    }

    package static func timedOut(_ key: String, after timeout: Duration) -> LockstepError {
        LockstepError(
            .timedOut,
            """
            "\(key)" was not available within \(timeout): other tasks hold it or have not arrived, a new cluster in memory \
            waits for earlier holds to end, or the cluster does not answer. Try again, or wait longer.
            """
        )
    }

    static func broken(_ key: String) -> LockstepError {
        LockstepError(.broken, "A party that waited at \"\(key)\" is gone. All parties must wait again.")
    }

    package static func lost(_ key: String) -> LockstepError {
        LockstepError(
            .lost,
            """
            This process was cut off from the cluster, has left it or has lost its session, so "\(key)" may have another holder. \
            The last writes with its token may have been refused.
            """
        )
    }

    static func missed(_ key: String) -> LockstepError {
        LockstepError(
            .lost, "The wait for \"\(key)\" has ended, and this process has missed the change that says how. Ask again."
        )
    }

    static func reentrant(_ key: String) -> LockstepError {
        LockstepError(
            .reentrant,
            """
            This task or a task that started it holds "\(key)" already, and would wait for itself. Acquire it only \
            once, or wait for it in a `Task.detached`.
            """
        )
    }
}
