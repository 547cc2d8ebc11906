import Lockstep

/// The parties that agree, and the clients that may send them requests. It has nothing secret, and is `Codable`, so that it can be handed
/// around as a file.
///
/// With 3f + 1 parties, f may do anything. The name, and the parties' keys in their order, must be the same everywhere and must never change.
public struct Committee: Sendable, Hashable, Codable {
    /// One of the owners that agree.
    public struct Party: Sendable, Hashable, Codable {
        /// The name by which evidence and errors refer to the party.
        public var name: String
        /// The key that checks the party's signatures.
        public var key: PublicKey
        /// The addresses at which the party's nodes listen for other parties and for clients. They may change.
        public var addresses: [NodeAddress]

        /// Creates the description of a party.
        public init(_ name: String, key: PublicKey, at addresses: [NodeAddress]) {
            self.name = name
            self.key = key
            self.addresses = addresses
        }
    }

    /// A name that every signature covers, so that a message for one committee is worthless for another.
    public var name: String
    /// The parties, from 4 to 64. They lead in this order.
    public var parties: [Party]
    /// The keys of the clients. The set may change at any restart. A request runs if f + 1 honest parties list its client, and never
    /// if no honest party has listed it.
    public var clients: Set<PublicKey>

    /// Creates a committee.
    public init(_ name: String, parties: [Party], clients: Set<PublicKey>) {
        self.name = name
        self.parties = parties
        self.clients = clients
    }

    /// The number of parties that may lie: f.
    public var tolerance: Int { (parties.count - 1) / 3 }

    func leader(of view: UInt64) -> String { parties[Int(view % UInt64(parties.count))].name }

    func check() throws(ByzantineError) {
        guard (4...64).contains(parties.count) else {
            throw ByzantineError(
                .invalidConfiguration,
                "The committee \"\(name)\" has \(parties.count) parties; it needs 4 to 64, to tolerate a liar.")
        }
        guard Set(parties.map(\.key)).count == parties.count, Set(parties.map(\.name)).count == parties.count else {
            throw ByzantineError(
                .invalidConfiguration, "Two parties of \"\(name)\" have one name or one key. Give each party its own.")
        }
        if let party = parties.first(where: {
            $0.addresses.isEmpty || $0.addresses.contains { !(1...65_535).contains($0.port) }
        }) {
            throw ByzantineError(
                .invalidConfiguration,
                "The party \"\(party.name)\" needs at least one address, and ports from 1 to 65535.")
        }
    }
}
