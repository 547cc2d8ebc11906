@_spi(Services) import LockstepShards

let shardCount = 16
let accountNames = (0..<10_000).map { "account-\($0)" }.shuffled()

func account(_ number: Int) -> String { accountNames[number % accountNames.count] }

@Replicated
distributed actor Accounts {
    private var balances = KeyedMap<String, Int>()

    @Keyed(by: "account")
    distributed func deposit(_ amount: Int, to account: String) -> Int {
        balances[account, default: 0] += amount
        return balances[account, default: 0]
    }
}

/// The floor for ``Accounts``: a plain dictionary in one group, without slots, routing, checks of keys or a hash of the state.
@Replicated
distributed actor BareAccounts {
    private var balances: [String: Int] = [:]

    distributed func deposit(_ amount: Int, to account: String) -> Int {
        balances[account, default: 0] += amount
        return balances[account, default: 0]
    }
}

@Replicated
distributed actor Sum {
    private var sum = 0

    distributed func add(_ value: Int) -> Int {
        sum &+= value
        return sum
    }
}

/// Measures deposits by key, and the same deposits with less and less of the machinery.
func measureCalls(_ count: Int, on nodes: [Node]) async throws {
    let accounts = try await nodes.host {
        try await $0.host("accounts", shards: shardCount) { Accounts(actorSystem: $0) }
    }
    let unsharded = try await nodes.host { try await $0.host("unsharded") { Accounts(actorSystem: $0) } }
    let bare = try await nodes.host { try await $0.host("bare") { BareAccounts(actorSystem: $0) } }
    let sum = try await nodes.host { try await $0.host("sum") { Sum(actorSystem: $0) } }
    try await report("by key, pipelined", calls: count) { count in
        try await pipeline(count) { try await accounts.pipeline.deposit(1, to: account($0)) }
    }
    try await report("by key, awaited", calls: count / 100) { count in
        for number in 0..<count { _ = try await accounts.deposit(1, to: account(number)) }
    }
    try await report("the same deposits in batches of one group", calls: count) { count in
        for start in stride(from: 0, to: count, by: 500) {
            try await unsharded.batch { batch in
                for number in start..<min(start + 500, count) { _ = try batch.deposit(1, to: account(number)) }
            }
        }
    }
    try await report("the same batches into a Dictionary", calls: count) { count in
        for start in stride(from: 0, to: count, by: 500) {
            try await bare.batch { batch in
                for number in start..<min(start + 500, count) { _ = try batch.deposit(1, to: account(number)) }
            }
        }
    }
    try await report("a plain sum, pipelined", calls: count) { count in
        try await pipeline(count) { try await sum.pipeline.add($0) }
    }
    try await report("a plain sum, awaited", calls: count / 100) { count in
        for number in 0..<count { _ = try await sum.add(number) }
    }
}
