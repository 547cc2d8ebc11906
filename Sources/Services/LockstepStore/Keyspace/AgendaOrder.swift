/// The numbers under which the agenda lists the databases. `SWAPDB` exchanges two numbers, so that it need not visit the keys that expire.
struct AgendaOrder {
    /// Nil while each database has its own number.
    private(set) var numbers: [Int]?

    mutating func swap(_ one: Int, _ other: Int) {
        numbers = numbers ?? Array(0..<Key.databaseCount)
        numbers?.swapAt(one, other)
    }

    /// Returns a key as the agenda lists it.
    func listing(of key: Key) -> Key { Key(key.name, in: numbers?[key.database] ?? key.database) }

    func key(listedAs listing: Key) -> Key {
        Key(listing.name, in: numbers?.firstIndex(of: listing.database) ?? listing.database)
    }
}
