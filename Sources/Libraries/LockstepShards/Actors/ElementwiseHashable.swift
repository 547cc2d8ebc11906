/// A standard collection whose hash is made from the hashes of its elements, so that an update encodes only the changed elements.
@usableFromInline
protocol ElementwiseHashable: Collection {
    /// True for an array of bytes, which is hashed in one piece.
    static var isBytes: Bool { get }

    /// Returns the hash of the elements so far, and of one more element.
    static func combine(_ hash: UInt64, withElement elementHash: UInt64) -> UInt64

    /// Calls `body` with a function that encodes an element.
    static func withElementWriter(_ body: ((Element, inout WireWriter) throws -> Void) throws -> Void) rethrows

    /// Throws if an element cannot be encoded and decoded again.
    static func checkDecoding(of element: Element) throws
}

extension Array: ElementwiseHashable where Element: Codable {
    @usableFromInline static var isBytes: Bool { Element.self == UInt8.self }

    @inlinable
    static func combine(_ hash: UInt64, withElement elementHash: UInt64) -> UInt64 { StableHash.mix(hash, elementHash) }

    @usableFromInline
    static func withElementWriter(_ body: ((Element, inout WireWriter) throws -> Void) throws -> Void) rethrows {
        let elements = WireElementWriter<Element>()
        try body { try elements.write($0, to: &$1) }
    }

    @usableFromInline
    static func checkDecoding(of element: Element) throws { try DecodingCheck.run(on: element) }
}

extension Set: ElementwiseHashable where Element: Codable {
    @usableFromInline static var isBytes: Bool { false }

    /// A sum does not depend on the order of the elements, which differs between processes.
    @inlinable
    static func combine(_ hash: UInt64, withElement elementHash: UInt64) -> UInt64 { hash &+ elementHash }

    @usableFromInline
    static func withElementWriter(_ body: ((Element, inout WireWriter) throws -> Void) throws -> Void) rethrows {
        try [Element].withElementWriter(body)
    }

    @usableFromInline
    static func checkDecoding(of element: Element) throws { try DecodingCheck.run(on: element) }
}

extension Dictionary: ElementwiseHashable where Key: Codable, Value: Codable {
    @usableFromInline static var isBytes: Bool { false }

    /// A sum does not depend on the order of the entries, which differs between processes.
    @inlinable
    static func combine(_ hash: UInt64, withElement elementHash: UInt64) -> UInt64 { hash &+ elementHash }

    @usableFromInline
    static func withElementWriter(_ body: ((Element, inout WireWriter) throws -> Void) throws -> Void) rethrows {
        let keys = WireElementWriter<Key>()
        let values = WireElementWriter<Value>()
        try body { entry, writer in
            try keys.write(entry.key, to: &writer)
            try values.write(entry.value, to: &writer)
        }
    }

    @usableFromInline
    static func checkDecoding(of element: Element) throws {
        try DecodingCheck.run(on: element.key)
        try DecodingCheck.run(on: element.value)
    }
}
