import LockstepLog

extension LogRecord {
    /// The size from which a record is likely to be one large update.
    private static let lentBytesMin = 1 << 18

    /// Keeps an array's storage, which then neither changes nor moves.
    private final class Storage {
        let bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }
    }

    /// Calls `run` with the entries. The blobs of a large update share the record's memory, and are not copied again.
    func lendBytes<Value>(to run: (UnsafeRawBufferPointer) -> Value) -> Value {
        bytes.withUnsafeBytes { entries in
            guard entries.count >= Self.lentBytesMin else { return run(entries) }
            var result: Value?
            SharedBytes(buffer: entries, owner: Storage(bytes)).lend { result = run($0) }
            guard let result else { preconditionFailure("a loan runs its closure") }
            return result
        }
    }
}
