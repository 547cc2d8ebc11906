import Lockstep

/// The value of a row.
enum RowValue: Sendable {
    case encoded([UInt8])
    /// A value that is encoded only when it is written to its table, because it may change many times before that. The cache
    /// keeps this form too.
    case unencoded(any UnencodedRow)
    /// A value that cannot be encoded and decoded again. It stays in memory, and snapshots fail until it is replaced.
    indirect case unstorable(any Sendable, any Error)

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
            case .unencoded(let row): try row.encoded()
            case .unstorable: nil
            }
        }
    }

    func decoded<Value: Codable & Sendable>(as type: Value.Type = Value.self) throws -> Value {
        do {
            switch self {
            case .encoded(let bytes): return try WireReader.value(in: bytes)
            case .unencoded(let row):
                return try (row as? Unencoded<Value>)?.value ?? WireReader.value(in: row.encoded())
            case .unstorable(let kept as Unstorable<Value>, _): return kept.value
            case .unstorable(_, let error): throw error
            }
        } catch {
            throw LockstepError.undecodable(type, because: "\(error)")
        }
    }
}

/// An ``Unencoded`` of any type.
protocol UnencodedRow: AnyObject, Sendable {
    /// The memory of the value, roughly.
    var byteCount: Int { get }

    func encoded() throws -> [UInt8]
}

final class Unencoded<Value: Codable & Sendable>: UnencodedRow {
    let value: Value
    let byteCount: Int

    init(_ value: Value, byteCount: Int) {
        self.value = value
        self.byteCount = byteCount
    }

    func encoded() throws -> [UInt8] { try WireWriter.bytes(of: value) }
}

extension LockstepError {
    static func undecodable(_ type: Any.Type, because reason: String) -> LockstepError {
        LockstepError(
            .decodingFailed,
            "This node has stopped, because it cannot decode a stored \(type): \(reason). Run a release that accepts all stored rows."
        )
    }
}
