import Lockstep

@Wire
struct Account: Codable, Sendable {
    var owner: String
    var balance: Int
}

enum Refusal: Error, Codable {
    case noAccount(Int)
    case tooLittleMoney
}

/// All accounts of the bank, and the documents that it has filed.
@Replicated
distributed actor Accounts {
    private var accounts = ReplicatedMap<Int, Account>()
    private var documents = ReplicatedMap<String, [UInt8]>()

    /// Opens accounts, which get the next numbers.
    distributed func open(_ new: [Account]) {
        for account in new { accounts[accounts.count] = account }
    }

    distributed func transfer(_ amount: Int, from payer: Int, to payee: Int) throws {
        guard let balance = accounts[payer]?.balance else { throw Refusal.noAccount(payer) }
        guard accounts[payee] != nil else { throw Refusal.noAccount(payee) }
        guard balance >= amount else { throw Refusal.tooLittleMoney }
        accounts[payer]?.balance -= amount
        accounts[payee]?.balance += amount
    }

    distributed func file(_ document: [UInt8], as name: String) { documents[name] = document }

    @Query distributed func count() -> Int { accounts.count }

    @Query distributed func document(_ name: String) -> [UInt8]? { documents[name] }
}
