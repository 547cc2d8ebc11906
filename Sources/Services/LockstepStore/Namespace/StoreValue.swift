import FoundationEssentials

/// A type whose values the store keeps as bytes that a Redis client can read too.
///
/// Strings are UTF-8, and integers and floating-point numbers are decimal text. A `Codable` type of your own is JSON:
///
/// ```swift
/// struct Profile: Codable, StoreValue {
///     var name: String
/// }
/// ```
public protocol StoreValue: Sendable {
    /// Creates a value from its bytes; nil if they are no such value.
    init?(storedBytes: [UInt8])

    /// The bytes of the value.
    var storedBytes: [UInt8] { get throws }
}

extension StoreValue where Self: Codable {
    /// Decodes JSON.
    public init?(storedBytes: [UInt8]) {
        // For nil, the reader gets an error that names the key.
        guard let value = try? JSONDecoder().decode(Self.self, from: Data(storedBytes)) else { return nil }
        self = value
    }

    /// The value as JSON, with sorted keys.
    public var storedBytes: [UInt8] {
        get throws {
            let encoder = JSONEncoder()
            encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
            return Array(try encoder.encode(self))
        }
    }
}

extension String: StoreValue {
    /// Decodes UTF-8.
    public init?(storedBytes: [UInt8]) { self.init(validating: storedBytes, as: UTF8.self) }

    /// The UTF-8 of the string.
    public var storedBytes: [UInt8] { Array(utf8) }
}

extension [UInt8]: StoreValue {
    /// Takes the bytes as they are.
    public init(storedBytes: [UInt8]) { self = storedBytes }

    /// The bytes themselves.
    public var storedBytes: [UInt8] { self }
}

extension Int: StoreValue {}
extension Double: StoreValue {}
extension Bool: StoreValue {}
