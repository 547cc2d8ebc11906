import FoundationEssentials

/// The bytes of a value, in the forms that programs for Kafka use: bytes as they are, a string as UTF-8, and any other value as JSON.
enum ValueCoding {
    static func bytes<Value: Encodable>(of value: Value) throws -> [UInt8] {
        if Value.self == [UInt8].self, let bytes = value as? [UInt8] { return bytes }
        if Value.self == Data.self, let data = value as? Data { return Array(data) }
        if Value.self == String.self, let text = value as? String { return Array(text.utf8) }
        return Array(try JSONEncoder().encode(value))
    }

    /// Returns nil for bytes of another type. Kafka's null is read as no bytes, or as the null of JSON.
    static func value<Value: Decodable>(in bytes: [UInt8]?) -> Value? {
        if Value.self == [UInt8].self { return (bytes ?? []) as? Value }
        if Value.self == Data.self { return Data(bytes ?? []) as? Value }
        if Value.self == String.self { return String(validating: bytes ?? [], as: UTF8.self).flatMap { $0 as? Value } }
        do {
            return .some(try JSONDecoder().decode(Value.self, from: Data(bytes ?? Array("null".utf8))))
        } catch {
            return .none
        }
    }
}
