import FoundationEssentials
import Lockstep

/// A key of a ``StoredMap``. The map sorts and compares keys by their bytes.
///
/// Integers, `Bool`, `String`, `[UInt8]`, `Data`, `UUID`, `Timestamp` and ``KeyPair`` conform. A `RawRepresentable` type of such a value only has to
/// declare the conformance:
///
/// ```swift
/// struct OrderID: RawRepresentable, StoredKey { let rawValue: Int }
/// ```
///
/// The bytes of a string are its UTF-8. So the two forms of "é", which Swift takes to be equal, are two keys.
public protocol StoredKey: Codable, Sendable {
    /// The name of the encoding. A release cannot read the rows of a map whose keys had another name.
    static var storedKeyForm: String { get }

    /// Appends bytes that sort as the keys do. The bytes of one key must never be the beginning of another key's bytes.
    func appendStoredKey(to bytes: inout [UInt8])

    /// Removes the bytes of one key from the front, and decodes them. Returns nil if they are not those of a key.
    init?(storedKey bytes: inout ArraySlice<UInt8>)
}

extension StoredKey {
    var rowKey: RowKey {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(24)
        appendStoredKey(to: &bytes)
        return RowKey(bytes)
    }
}

extension StoredKey where Self: FixedWidthInteger {
    /// The sign and the width, such as `Int64`.
    public static var storedKeyForm: String { "\(isSigned ? "Int" : "UInt")\(bitWidth)" }

    /// Appends the highest byte first, with the sign flipped.
    @inlinable
    public func appendStoredKey(to bytes: inout [UInt8]) {
        withUnsafeBytes(of: (self ^ .min).bigEndian) { bytes += $0 }
    }

    /// Reads an integer.
    @inlinable
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        let count = Self.bitWidth / 8
        guard bytes.count >= count else { return nil }
        self = bytes.prefix(count).reduce(0) { $0 << 8 | Self(truncatingIfNeeded: $1) } ^ .min
        bytes.removeFirst(count)
    }
}

extension Int: StoredKey {}
extension Int8: StoredKey {}
extension Int16: StoredKey {}
extension Int32: StoredKey {}
extension Int64: StoredKey {}
extension UInt: StoredKey {}
extension UInt8: StoredKey {}
extension UInt16: StoredKey {}
extension UInt32: StoredKey {}
extension UInt64: StoredKey {}

extension StoredKey where Self: RawRepresentable, RawValue: StoredKey {
    /// The form of the raw value.
    public static var storedKeyForm: String { RawValue.storedKeyForm }

    /// Appends the raw value.
    public func appendStoredKey(to bytes: inout [UInt8]) { rawValue.appendStoredKey(to: &bytes) }

    /// Reads the raw value.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let value = RawValue(storedKey: &bytes) else { return nil }
        self.init(rawValue: value)
    }
}

extension Array: StoredKey where Element == UInt8 {
    /// The text `Bytes`.
    public static var storedKeyForm: String { "Bytes" }

    /// Appends the bytes with a 1 after each 0, and then two zeros.
    public func appendStoredKey(to bytes: inout [UInt8]) {
        for byte in self {
            bytes.append(byte)
            if byte == 0 { bytes.append(1) }
        }
        bytes += repeatElement(0, count: 2)
    }

    /// Reads bytes up to their two zeros.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        self = []
        while let byte = bytes.popFirst() {
            if byte == 0, bytes.popFirst() == 0 { return }
            append(byte)
        }
        return nil
    }
}

extension String: StoredKey {
    /// The text `String`.
    public static var storedKeyForm: String { "String" }

    /// Appends the UTF-8.
    public func appendStoredKey(to bytes: inout [UInt8]) { Array(utf8).appendStoredKey(to: &bytes) }

    /// Reads the UTF-8.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let text = [UInt8](storedKey: &bytes) else { return nil }
        self.init(decoding: text, as: UTF8.self)
    }
}

extension Data: StoredKey {
    /// The form of an array of bytes.
    public static var storedKeyForm: String { [UInt8].storedKeyForm }

    /// Appends the bytes.
    public func appendStoredKey(to bytes: inout [UInt8]) { Array(self).appendStoredKey(to: &bytes) }

    /// Reads the bytes.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let own = [UInt8](storedKey: &bytes) else { return nil }
        self.init(own)
    }
}

extension Bool: StoredKey {
    /// The text `Bool`.
    public static var storedKeyForm: String { "Bool" }

    /// Appends 0 or 1.
    public func appendStoredKey(to bytes: inout [UInt8]) { bytes.append(self ? 1 : 0) }

    /// Reads 0 or 1.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let byte = bytes.popFirst() else { return nil }
        self = byte == 1
    }
}

extension Timestamp: StoredKey {
    /// The text `Timestamp`.
    public static var storedKeyForm: String { "Timestamp" }

    /// Appends the nanoseconds.
    public func appendStoredKey(to bytes: inout [UInt8]) { nanoseconds.appendStoredKey(to: &bytes) }

    /// Reads the nanoseconds.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let nanoseconds = Int64(storedKey: &bytes) else { return nil }
        self.init(nanoseconds: nanoseconds)
    }
}

extension UUID: StoredKey {
    /// The text `UUID`.
    public static var storedKeyForm: String { "UUID" }

    /// Appends the 16 bytes.
    public func appendStoredKey(to bytes: inout [UInt8]) { withUnsafeBytes(of: uuid) { bytes += $0 } }

    /// Reads the 16 bytes.
    public init?(storedKey bytes: inout ArraySlice<UInt8>) {
        guard let high = UInt64(storedKey: &bytes), let low = UInt64(storedKey: &bytes) else { return nil }
        self.init(high: high, low: low)
    }
}
