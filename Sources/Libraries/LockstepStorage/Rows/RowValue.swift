import LockstepShards

/// The value of a row.
enum RowValue: Sendable {
    case encoded([UInt8])
    /// A value that is encoded only when it is written to its table, because it may change many times before that.
    case unencoded(any RowSized, bytes: Int)
    /// A value that cannot be encoded and decoded again. It stays in memory, and snapshots fail until it is replaced.
    case unstorable(any Sendable, any Error)

    /// Keeps a cast from unwrapping a value that is an optional.
    private struct Unstorable<Value: Sendable> { let value: Value }

    /// Encodes a value, and decodes it again. A row that cannot be decoded would stop each replica that reads it.
    ///
    /// - Returns: The row, and the value as another replica has it after a state transfer.
    static func encode<Value: Codable & Sendable>(_ value: Value) -> (row: RowValue, decoded: Value) {
        do {
            let bytes = try WireWriter.bytes(of: value)
            return (.encoded(bytes), try WireReader.value(in: bytes))
        } catch {
            return (.unstorable(Unstorable(value: value), error), value)
        }
    }

    /// The bytes for a table; nil for a value that cannot be stored.
    var bytes: [UInt8]? {
        get throws {
            switch self {
            case .encoded(let bytes): bytes
            case .unencoded(let value, _): try WireWriter.bytes(of: value)
            case .unstorable: nil
            }
        }
    }

    func decoded<Value: Decodable & Sendable>(as type: Value.Type = Value.self) throws -> Value {
        do {
            switch self {
            case .encoded(let bytes): return try WireReader.value(in: bytes)
            case .unencoded(let value, _):
                return try value as? Value ?? WireReader.value(in: WireWriter.bytes(of: value))
            case .unstorable(let kept as Unstorable<Value>, _): return kept.value
            case .unstorable(_, let error): throw error
            }
        } catch {
            throw LockstepError.undecodable(type, because: "\(error)")
        }
    }
}

extension LockstepError {
    static func undecodable(_ type: Any.Type, because reason: String) -> LockstepError {
        LockstepError(
            .decodingFailed,
            "This node has stopped, because it cannot decode a stored \(type): \(reason). Run a release that accepts all stored rows."
        )
    }
}
