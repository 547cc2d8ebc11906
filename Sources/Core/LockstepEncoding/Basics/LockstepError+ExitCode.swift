extension LockstepError {
    /// The code for a process to end with because of this error, so that its supervisor, such as systemd or Kubernetes,
    /// knows whether to start it again. The numbers are those of `sysexits.h`.
    ///
    /// | code | name | errors | remedy |
    /// | --- | --- | --- | --- |
    /// | 75 | `EX_TEMPFAIL` | ``Code/excluded``, ``Code/notMember``, ``Code/outcomeUnknown``, and all errors with ``isTransient`` | to start the process again |
    /// | 78 | `EX_CONFIG` | ``Code/invalidConfiguration``, ``Code/nameTaken``, ``Code/incompatible``, ``Code/schemaMismatch`` | another configuration or release |
    /// | 69 | `EX_UNAVAILABLE` | ``Code/unsupportedHost`` | another host, or more memory |
    /// | 65 | `EX_DATAERR` | ``Code/stateLost`` | nothing: the state is gone, and an operator has to begin anew |
    /// | 74 | `EX_IOERR` | ``Code/storageFailed`` | room on the disk, or another disk |
    /// | 70 | `EX_SOFTWARE` | all others | to fix the program |
    public var exitCode: Int32 {
        switch code {
        // Only a new process gets over these errors.
        case .excluded, .notMember, .countersExhausted, .sessionExpired: 75
        case .invalidConfiguration, .nameTaken, .incompatible, .schemaMismatch: 78
        case .unsupportedHost: 69
        case .stateLost: 65
        case .storageFailed: 74
        default: hasTransientCause ? 75 : 70
        }
    }
}
