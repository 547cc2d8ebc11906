import LockstepShards

@Replicated(key: String.self)
distributed actor Account {
    private var balance = 0

    distributed func deposit(_ amount: Int) -> Int {
        balance += amount
        return balance
    }
}

/// Measures the deposits of ``measureCalls(_:on:)`` with one actor for each key.
func measureActors(_ count: Int, on nodes: [Node]) async throws {
    let accounts = try await nodes.host {
        try await $0.host("accounts", shards: shardCount) { Account(actorSystem: $0) }
    }
    try await report("an actor by key, pipelined", calls: count) { count in
        try await pipeline(count) { try await accounts[account($0)].pipeline.deposit(1) }
    }
    try await report("an actor by key, awaited", calls: count / 100) { count in
        for number in 0..<count { _ = try await accounts[account(number)].deposit(1) }
    }
}

/// Compares awaited calls through a reference and through a handle.
func measureReferences(_ count: Int, on nodes: [Node]) async throws {
    let sum = try await nodes.host { try await $0.host("sum") { Sum(actorSystem: $0) } }
    let sumReference = try Sum.resolve(id: "sum", using: nodes[0].actorSystem)
    try await compare(
        "a group", calls: count, handle: { try await sum.add(1) }, reference: { try await sumReference.add(1) })

    let accounts = try await nodes.host {
        try await $0.host("accounts", shards: shardCount) { Account(actorSystem: $0) }
    }
    let ann = accounts["ann"]
    let annReference = try Account.resolve(id: ActorID("accounts", key: "ann"), using: nodes[0].actorSystem)
    try await compare(
        "an actor by key", calls: count, handle: { try await ann.deposit(1) },
        reference: { try await annReference.deposit(1) })
}

/// Prints the median ratios of alternating rounds, which a changing load of the machine affects alike.
private func compare(
    _ name: String, calls count: Int, handle: () async throws -> Int, reference: () async throws -> Int
) async throws {
    let rounds = 21
    func time(_ call: () async throws -> Int) async throws -> Timing {
        try await Timing(of: count / rounds) { count in for _ in 0..<count { _ = try await call() } }
    }
    var pairs: [(handle: Timing, reference: Timing)] = []
    for _ in 0..<rounds { pairs.append((try await time(handle), try await time(reference))) }
    func percent(_ figure: (Timing) -> Int) -> Int {
        pairs.map { 100 * figure($0.reference) / figure($0.handle) }.sorted()[rounds / 2]
    }
    print(
        "\(name): a reference takes \(percent(\.elapsed)) % of a handle's time, and \(percent(\.processor)) % of its processor time"
    )
}
