import Distributed
@_spi(Services) import LockstepShards

/// The calls that the releases of a ledger share. All amounts are euros.
protocol LedgerCalls: ShardedHandle {
    nonisolated(nonsending) func transfer(_ amount: Int, from payer: String, to payee: String) async throws
    nonisolated(nonsending) func balances(of accounts: [String]) async throws -> [Int]
}

extension LedgerCalls {
    func resize(to count: Int) async throws { try await shards.resize(to: count) }

    func entryCount() async throws -> Int { try await shards.verifiedStatuses().reduce(0) { $0 + $1.entries } }

    func takeSnapshots() async throws {
        for index in try await shards.verifiedStatuses().indices { try await shards.shard(index).group.takeSnapshot() }
    }
}

/// The first release.
enum InEuros {
    @Replicated
    distributed actor Ledger {
        private var euros = KeyedMap<String, Int>()

        @Keyed(by: "payer", "payee")
        distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
            euros[payer, default: 0] -= amount
            euros[payee, default: 0] += amount
        }

        @Keyed(by: "accounts") @Query
        distributed func balances(of accounts: [String]) -> [Int] { accounts.map { euros[$0, default: 0] } }
    }
}

extension InEuros.Ledger.Sharded: LedgerCalls {}

/// The migration of the article on evolution.
enum InCents {
    @Replicated(level: 2)
    distributed actor Ledger {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 })
        private var cents = KeyedMap<String, Int>()

        @Keyed(by: "payer", "payee")
        distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
            cents[payer, default: 0] -= amount * 100
            cents[payee, default: 0] += amount * 100
        }

        @Keyed(by: "accounts") @Query
        distributed func balances(of accounts: [String]) -> [Int] { accounts.map { cents[$0, default: 0] / 100 } }
    }
}

extension InCents.Ledger.Sharded: LedgerCalls {}

/// A second migration, which has no inverse.
enum InMills {
    @Replicated(level: 3)
    distributed actor Ledger {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 })
        @Migrated(from: "cents", at: 3, up: { (cents: Int) in cents * 10 })
        private var mills = KeyedMap<String, Int>()

        @Keyed(by: "payer", "payee")
        distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
            mills[payer, default: 0] -= amount * 1000
            mills[payee, default: 0] += amount * 1000
        }

        @Keyed(by: "accounts") @Query
        distributed func balances(of accounts: [String]) -> [Int] { accounts.map { mills[$0, default: 0] / 1000 } }
    }
}

extension InMills.Ledger.Sharded: LedgerCalls {}

/// Migrates only the entries of snapshots.
enum BySnapshot {
    @Replicated(level: 2)
    distributed actor Ledger {
        private var cents = KeyedMap<String, Int>()

        @Migration(to: 2)
        private static func centsForEuros(_ state: inout SavedState) throws {
            let euros = try state.read("euros", as: [String: Int].self) ?? [:]
            try state.write(euros.mapValues { $0 * 100 }, named: "cents")
        }
    }
}

/// Migrates only the entries of snapshots, and keeps the name.
enum InPlace {
    @Replicated(level: 2)
    distributed actor Ledger {
        private var euros = KeyedMap<String, Int>()

        @Migration(to: 2)
        private static func clear(_ state: inout SavedState) throws { try state.write([String: Int](), named: "euros") }
    }
}

/// Has an inverse that is wrong for debts, which only one shard has.
enum WrongInverse {
    @Replicated(level: 2)
    distributed actor Ledger {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { max($0, 0) / 100 })
        private var cents = KeyedMap<String, Int>()

        @Keyed(by: "payer", "payee")
        distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
            cents[payer, default: 0] -= amount * 100
            cents[payee, default: 0] += amount * 100
        }
    }
}

/// Expects other values than the first release has.
enum WrongType {
    @Replicated(level: 2)
    distributed actor Ledger {
        @Migrated(from: "euros", at: 2, up: { (euros: String) in euros.count }, down: { String($0) })
        private var cents = KeyedMap<String, Int>()
    }
}

/// The two releases of the article's migration of saved state, here for the state of each shard.
enum WithOwner {
    @Replicated
    distributed actor Prices {
        private var unchanged = KeyedMap<String, Int>()
        @PerShard private var euros: [String: Int] = [:]
        @PerShard private var owner = "Ann Lee"

        distributed func set(euros price: Int, for item: String) { euros[item] = price }
    }
}

enum WithNames {
    @Replicated(level: 3)
    distributed actor Prices {
        private var unchanged = KeyedMap<String, Int>()
        @PerShard private var cents: [String: Int] = [:]
        @PerShard private var firstName = ""
        @PerShard private var lastName = ""

        @Migration(to: 2)
        private static func centsForEuros(_ state: inout SavedState) throws {
            let euros = try state.read("euros", as: [String: Int].self) ?? [:]
            try state.write(euros.mapValues { $0 * 100 }, named: "cents")
        }

        @Migration(to: 3)
        private static func namesForOwner(_ state: inout SavedState) throws {
            let names = try state.read("owner", as: String.self)?.split(separator: " ").map(String.init) ?? []
            try state.write(names.first ?? "", named: "firstName")
            try state.write(names.last ?? "", named: "lastName")
        }

        distributed func set(euros: Int, for item: String) { cents[item] = euros * 100 }

        @Query distributed func summary() -> String { "\(lastName), \(firstName): \(cents.values.sorted())" }
    }
}
