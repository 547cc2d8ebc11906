/// A value of a ``KeyedMap`` that may be too large to be decoded at each use. Such a value stays in memory while its map is on disk.
///
/// The value must always be decodable, and its map cannot be migrated.
@_documentation(visibility: internal)
public protocol RowSized: Codable, Sendable {
    /// The approximate memory of the value; nil for a value that stays in memory. It must be nil for all equal values or for none.
    var rowBytes: Int? { get }
}

/// The largest collection that is decoded quickly enough to be a row.
@_documentation(visibility: internal)
public enum RowLimits {
    /// The most bytes.
    public static let bytes = 64 << 10
    /// The most elements.
    public static let elements = 512
    /// The memory that a decoded element takes beside its bytes, roughly.
    public static let elementBytes = 96
}

extension StateCollection {
    /// Returns the size of a row with these elements; nil if they exceed the ``RowLimits``.
    @_documentation(visibility: internal)
    @inlinable
    public func rowBytes(_ bytes: (Element) -> Int) -> Int? {
        guard count <= RowLimits.elements else { return nil }
        let sum = reduce(0) { $0 + bytes($1) }
        return sum <= RowLimits.bytes ? sum + count * RowLimits.elementBytes : nil
    }
}

extension ReplicatedArray: RowSized where Element: RowSized {
    /// The size of all elements.
    @_documentation(visibility: internal)
    public var rowBytes: Int? { rowBytes { $0.rowBytes ?? RowLimits.bytes + 1 } }
}
