/// The entries of the catalogue by name, divided among several dictionaries.
///
/// Other threads hold a copy of the catalogue after each change. With one dictionary, each new group would copy the entries of all others.
struct CatalogueEntries: Sendable, Sequence {
    private typealias Bucket = [String: CatalogueEntry]

    private var buckets = [Bucket](repeating: [:], count: 128)

    init() {}

    subscript(name: String) -> CatalogueEntry? {
        get { buckets[place(of: name)][name] }
        _modify { yield &buckets[place(of: name)][name] }
    }

    private func place(of name: String) -> Int { name.hashValue & (buckets.count - 1) }

    mutating func removeValue(forKey name: String) -> CatalogueEntry? { self[name].take() }

    var count: Int { buckets.reduce(0) { $0 + $1.count } }

    var keys: [String] { buckets.flatMap(\.keys) }

    var values: some Sequence<CatalogueEntry> { lazy.map(\.value) }

    func makeIterator() -> FlattenSequence<[[String: CatalogueEntry]]>.Iterator { buckets.joined().makeIterator() }
}

extension CatalogueEntries: Codable {
    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(Bucket(uniqueKeysWithValues: map { ($0, $1) }))
    }

    init(from decoder: any Decoder) throws {
        for (name, entry) in try decoder.singleValueContainer().decode(Bucket.self) { self[name] = entry }
    }
}
