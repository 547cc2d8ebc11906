import LockstepShards

struct TooLittleMoney: Error, Codable {}

/// The accounts of a bank. Each shard has some of them.
@Replicated
distributed actor Accounts {
    private var balances = KeyedMap<Int, Int>()

    /// Opens an account, unless it exists.
    @Keyed(by: "account")
    distributed func open(_ account: Int, with amount: Int) {
        if balances[account] == nil { balances[account] = amount }
    }

    /// Moves money in one step, although the two accounts are usually in different shards.
    @Keyed(by: "payer", "payee")
    distributed func transfer(_ amount: Int, from payer: Int, to payee: Int) throws {
        guard balances[payer, default: 0] >= amount else { throw TooLittleMoney() }
        balances[payer, default: 0] -= amount
        balances[payee, default: 0] += amount
    }

    /// Returns the money in some accounts, at one moment.
    @Keyed(by: "accounts") @Query
    distributed func money(in accounts: [Int]) -> Int { accounts.reduce(0) { $0 + balances[$1, default: 0] } }

    /// Returns the number of accounts in a shard.
    @Query distributed func count() -> Int { balances.count }
}
