import LockstepShards

struct TooLittleMoney: Error, Codable {}

/// One account of a bank, whose key is its number.
@Replicated(key: Int.self)
distributed actor Account {
    private var isOpen = false
    private var balance = 0

    /// Opens the account, unless it is open already.
    @Creates distributed func open(with amount: Int) {
        if !isOpen { balance = amount }
        isOpen = true
    }

    /// Moves money in one step, although the two accounts are usually in different shards.
    @Keyed(by: "payee")
    distributed func pay(_ amount: Int, to payee: Int) throws {
        guard balance >= amount else { throw TooLittleMoney() }
        balance -= amount
        withActor(payee) { $0.balance += amount }
    }

    /// Returns the money in this account and in some other accounts, at one moment.
    @Keyed(by: "others") @Query
    distributed func money(togetherWith others: [Int]) -> Int {
        others.reduce(balance) { sum, other in sum + withActor(other) { $0.balance } }
    }
}
