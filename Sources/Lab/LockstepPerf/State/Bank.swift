import ArgumentParser
import Lockstep
import LockstepCollections

/// The type in which a ``Bank`` keeps its accounts.
enum BankCollection: String, ExpressibleByArgument {
    case dictionary, map
}

/// An account of about 60 encoded bytes, with its key.
@Wire
struct Account: Codable, Sendable {
    var owner: String
    var currency = "EUR"
    var balance: Int64 = 1_000_000
    var opened: Int64

    /// Returns the key of an account: 22 characters, as a German IBAN has.
    static func key(_ number: Int) -> String { "DE\(10 + number % 89)37040044\(1_000_000_000 + number)" }

    init(_ number: Int) {
        owner = "Customer No. \(10_000_000 + number)"
        opened = 1_700_000_000 + Int64(number)
    }
}

/// The actor of `lockstep-perf state`. It uses one of its two collections.
@Replicated
distributed actor Bank {
    private let usesMap: Bool
    private var dictionary: [String: Account] = [:]
    private var map = ReplicatedMap<String, Account>()

    init(_ collection: BankCollection, actorSystem: LockstepSystem) {
        usesMap = collection == .map
        self.actorSystem = actorSystem
    }

    distributed func open(_ accounts: [Account], keys: [String]) {
        for (key, account) in zip(keys, accounts) {
            if usesMap { map[key] = account } else { dictionary[key] = account }
        }
    }

    distributed func transfer(_ amount: Int64, from payer: String, to payee: String) {
        if usesMap {
            map[payer]?.balance -= amount
            map[payee]?.balance += amount
        } else {
            dictionary[payer]?.balance -= amount
            dictionary[payee]?.balance += amount
        }
    }

    @Query distributed func count() -> Int { map.count + dictionary.count }
}
