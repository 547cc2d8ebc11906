import Lockstep

/// A few facts about a large value, such as its size.
public protocol ValueSummary: Codable, Sendable {
    /// The type of the values.
    associatedtype Value: Codable & Sendable

    /// Creates the summary of a value. All replicas and all releases must get the same result.
    init(of value: Value)
}

/// A ``StoredMap`` of large values, with a second map of their summaries. A scan of the summaries reads no value.
///
/// The property may have been a map in memory.
public struct SummarizedMap<Key: StoredKey, Summary: ValueSummary>: Sendable {
    /// The values by their keys.
    public fileprivate(set) var values = StoredMap<Key, Summary.Value>()
    /// The summaries by their keys.
    public fileprivate(set) var summaries = StoredMap<Key, Summary>()

    /// Creates an empty map.
    public init() {}

    /// The value of a key; nil if there is none. Assigning nil removes the key.
    public subscript(key: Key) -> Summary.Value? {
        get { values[key] }
        set {
            values[key] = newValue
            summaries[key] = newValue.map(Summary.init)
        }
    }
}

// The code that `@Replicated` generates calls the following methods.

private func summariesName(_ name: String) -> String { name + ".summaries" }

extension SchemaBuilder {
    /// Adds a property that is a summarized map. The closure only supplies the type and is never called.
    @_documentation(visibility: internal)
    public mutating func add<Actor: ReplicatedActor, Key, Summary>(
        property name: String, _ map: @Sendable (isolated Actor) -> SummarizedMap<Key, Summary>
    ) {
        add(property: name) { (actor: isolated Actor) in map(actor).values }
    }
}

extension StateHasher {
    /// Adds a property that is a summarized map.
    @_documentation(visibility: internal)
    public mutating func combine<Key, Summary>(_ map: SummarizedMap<Key, Summary>, named name: String) {
        combine(map.values, named: name)
        combine(map.summaries, named: summariesName(name))
    }
}

extension StateWriter {
    /// Adds a property that is a summarized map.
    @_documentation(visibility: internal)
    public mutating func write<Key, Summary>(_ map: SummarizedMap<Key, Summary>, named name: String) {
        write(map.values, named: name)
        write(map.summaries, named: summariesName(name))
    }
}

extension StateReader {
    /// Returns the value of a property that is a summarized map, or `current` if the snapshot lacks it.
    ///
    /// - Throws: `decodingFailed`, which names the property.
    @_documentation(visibility: internal)
    public func read<Key, Summary>(_ name: String, or current: SummarizedMap<Key, Summary>) throws -> SummarizedMap<
        Key, Summary
    > {
        var map = SummarizedMap<Key, Summary>()
        let hasSummaries = try isReferenceToRows(name) && isReferenceToRows(summariesName(name))
        map.values = try read(name, or: current.values)
        if hasSummaries {
            map.summaries = try read(summariesName(name), or: map.summaries)
            return map
        }
        try map.values.box.value.forEach { key, value in
            map.summaries[try key.decoded() as Key] = Summary(of: try value.decoded())
            try writeIfLarge(map.summaries.box)
        }
        finish(&map.summaries.box)
        return map
    }
}
