/// An error of the store. Failures of the cluster are reported as `LockstepError`.
public enum StoreError: Error, Codable, Sendable, Hashable, CustomStringConvertible {
    /// The key did not meet the ``Condition`` of an update, which has changed nothing. `present` is nil for an absent key.
    case conflict(present: Version?)
    /// The key holds a list, a set or another container of the Redis commands, which the typed interface does not read.
    case wrongKind(key: String, ValueKind)
    /// The bytes of the key are not a value of the requested type.
    case undecodable(key: String, type: String)
    /// The value is larger than the limit of 128 MiB.
    case valueTooLarge(bytes: Int)
    /// The namespace no longer has, or never had, the state as of the requested version.
    case historyUnavailable(earliest: Version)
    /// The requested version is later than the cluster's clock.
    case versionInFuture(Version)
    /// The number is not that of a database.
    case noSuchDatabase(Int)
    /// The namespace has as many triggers and watches as it can have.
    case tooManySubscriptions
    /// The process may not reserve the address space in which scripts run.
    case noAddressSpace
    /// `lockstep store import` is filling the namespace, and is its only writer.
    case importRunning

    /// The cause and the fix, in sentences.
    public var description: String {
        switch self {
        case .conflict(let present):
            "The key \(present.map { "has version \($0)" } ?? "is absent"), which the condition does not allow. Read the key again."
        case .wrongKind(let key, let kind): "The key \"\(key)\" holds a \(kind.rawValue). Use a Redis client for it."
        case .undecodable(let key, let type):
            "The value of \"\(key)\" is no \(type). Read it as the type with which it was stored."
        case .valueTooLarge(let bytes): "The value has \(bytes) bytes; the limit is \(StringValue.bytesMax). Split it."
        case .historyUnavailable(let earliest):
            "The history reaches back to version \(earliest) only. Ask for a later version, or raise the retention."
        case .versionInFuture(let version):
            "Version \(version) is later than the cluster's clock. Ask again when that time has come."
        case .noSuchDatabase(let number):
            "There is no database \(number). The numbers are 0 to \(Key.databaseCount - 1)."
        case .tooManySubscriptions:
            "The namespace has \(Settings.subscriptionsMax) triggers and watches, which is the limit. Watch a common prefix instead."
        case .importRunning:
            "An import or `lockstep undo` is filling the store. Finish an import with `lockstep store import`, and --cutover or --stop. Run an interrupted undo again."
        case .noAddressSpace: "The process cannot reserve 5 GiB of address space for scripts. Raise `ulimit -v`."
        }
    }
}
