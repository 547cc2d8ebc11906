import FoundationEssentials
import Synchronization

/// A standard type whose values can always be encoded and decoded again.
@usableFromInline protocol StandardValue {}

extension Bool: StandardValue {}
extension Int: StandardValue {}
extension Int8: StandardValue {}
extension Int16: StandardValue {}
extension Int32: StandardValue {}
extension Int64: StandardValue {}
extension UInt: StandardValue {}
extension UInt8: StandardValue {}
extension UInt16: StandardValue {}
extension UInt32: StandardValue {}
extension UInt64: StandardValue {}
extension Float: StandardValue {}
extension Double: StandardValue {}
extension Decimal: StandardValue {}
extension String: StandardValue {}
extension Data: StandardValue {}
extension Date: StandardValue {}
extension UUID: StandardValue {}
extension Optional: StandardValue where Wrapped: StandardValue {}
extension Array: StandardValue where Element: StandardValue {}
extension Set: StandardValue where Element: StandardValue {}
extension Dictionary: StandardValue where Key: StandardValue, Value: StandardValue {}

/// Tries whether a value that an update has stored can be decoded again. Its `init(from:)` may refuse what its `encode(to:)` writes.
@usableFromInline
enum DecodingCheck {
    /// Whether each type has a replicated collection inside. Describing a type runs its `init(from:)`.
    private static let holdsCollection = Mutex<[ObjectIdentifier: Bool]>([:])

    /// Returns true if an update checks the values of a type. Only snapshots check a value with a replicated collection, because that
    /// collection may have millions of elements.
    @usableFromInline
    static func covers<Value>(_ type: Value.Type) -> Bool {
        if type is any StandardValue.Type { return false }
        if let known = holdsCollection.withLock({ $0[ObjectIdentifier(type)] }) { return !known }
        let describer = TypeDescriber()
        _ = describer.describe(type)
        let holds = describer.visited.contains { $0 is any StateCollection.Type }
        holdsCollection.withLock { $0[ObjectIdentifier(type)] = holds }
        return !holds
    }

    /// Throws if a value cannot be encoded and decoded again.
    @usableFromInline
    static func run<Value: Codable>(on value: Value) throws {
        try WireWriter.withTemporary { writer in
            try writer.write(value)
            _ = try writer.withBytes { try WireReader.value(in: $0) as Value }
        }
    }
}
