import LockstepEncoding

/// The operations that ``ReplicatedMap`` and ``ReplicatedSortedMap`` share with `Dictionary`.
public protocol ReplicatedMapProtocol<Key, Value>: StateCollection, ExpressibleByDictionaryLiteral,
    CustomStringConvertible
where Element == (key: Key, value: Value), Index == ReplicatedIndex, Key: Codable, Value: Codable {
    /// The value of a key; nil if there is none. Assigning nil removes the key.
    subscript(key: Key) -> Value? { get set }

    /// Removes a key, and returns its value; nil if there was none.
    mutating func removeValue(forKey key: Key) -> Value?
}

extension ReplicatedMapProtocol {
    /// Creates a map from pairs of a key and a value. Of several values for one key, the last counts.
    @inlinable
    public init(_ pairs: some Sequence<(key: Key, value: Value)>) {
        self.init()
        for (key, value) in pairs { self[key] = value }
    }

    /// Creates a map from a literal. Of several values for one key, the last counts.
    public init(dictionaryLiteral pairs: (Key, Value)...) { self.init(pairs.map { (key: $0, value: $1) }) }

    /// The position of the first entry.
    @inlinable public var startIndex: ReplicatedIndex { ReplicatedIndex(rank: 0) }

    /// The keys, in the order of the map.
    @inlinable public var keys: LazyMapCollection<Self, Key> { lazy.map { $0.key } }

    /// The values, in the order of the map.
    @inlinable public var values: LazyMapCollection<Self, Value> { lazy.map { $0.value } }

    /// Sets the value of a key, and returns its former value; nil if the key is new.
    @inlinable @discardableResult
    public mutating func updateValue(_ value: Value, forKey key: Key) -> Value? {
        exchange(&self[key], with: .some(value))
    }

    /// Adds the entries of a sequence. `combine` gets the present and the new value of a key that the map has already.
    @inlinable
    public mutating func merge(
        _ pairs: some Sequence<(key: Key, value: Value)>, uniquingKeysWith combine: (Value, Value) throws -> Value
    ) rethrows {
        for (key, value) in pairs { self[key] = .some(try self[key].map { try combine($0, value) } ?? value) }
    }

    /// Removes all entries.
    @inlinable public mutating func removeAll() { self = Self() }

    /// Removes the entries for which `isRemoved` returns true. It visits every entry.
    @inlinable
    public mutating func removeAll(where isRemoved: (Element) throws -> Bool) rethrows {
        for entry in self where try isRemoved(entry) { _ = removeValue(forKey: entry.key) }
    }

    /// Returns a map of the entries for which `isIncluded` returns true.
    @inlinable
    public func filter(_ isIncluded: (Element) throws -> Bool) rethrows -> Self {
        var result = Self()
        for entry in self where try isIncluded(entry) { result[entry.key] = .some(entry.value) }
        return result
    }

    /// The entries, in the form of a dictionary literal.
    public var description: String {
        isEmpty
            ? "[:]"
            : "[\(map { "\(String(reflecting: $0.key)): \(String(reflecting: $0.value))" }.joined(separator: ", "))]"
    }

    // MARK: - Encoding

    /// The standard collection whose encoding this map shares.
    public static var shape: StateCollectionShape { .map(key: Key.self, value: Value.self) }

    /// Writes one entry for a snapshot.
    @inlinable
    public static func write(_ element: Element, to writer: inout WireWriter) throws {
        try writer.write(element.key)
        try writer.write(element.value)
    }

    /// Returns the key of an entry.
    @inlinable public static func key(of element: Element, at offset: Int) -> Key { element.key }

    /// Encodes keys and values in turn, for encoders other than Lockstep's.
    public func encode(to encoder: any Encoder) throws {
        var container = encoder.unkeyedContainer()
        for (key, value) in self {
            try container.encode(key)
            try container.encode(value)
        }
    }

    /// Decodes keys and values in turn.
    public init(from decoder: any Decoder) throws {
        self.init()
        var container = try decoder.unkeyedContainer()
        while !container.isAtEnd {
            let key = try container.decode(Key.self)
            updateValue(try container.decode(Value.self), forKey: key)
        }
    }
}

extension ReplicatedMapProtocol where Key: Equatable, Value: Equatable {
    /// Returns whether two maps have the same entries.
    public static func == (one: Self, other: Self) -> Bool {
        one.count == other.count && one.elementsEqual(other, by: ==)
    }
}
