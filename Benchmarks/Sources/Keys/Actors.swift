import Foundation
import LockstepShards

@Replicated(key: String.self)
distributed actor Account {
    private var balance = 0

    distributed func deposit(_ amount: Int) -> Int {
        balance += amount
        return balance
    }

    @Keyed(by: "other")
    distributed func pay(_ amount: Int, to other: String) {
        balance -= amount
        withActor(other) { $0.balance += amount }
    }
}

struct BasketLine: Codable, Sendable {
    let item: String
    let price: Decimal
}

@Replicated(key: Int.self)
distributed actor Basket {
    private var lines = (0..<50).map { BasketLine(item: "item-\($0)", price: 4) }

    distributed func replaceLast(with line: BasketLine) { lines[lines.count - 1] = line }
}

/// Measures updates of actors by key, in the number of shards that Lockstep chooses.
func measureActors(_ count: Int, on nodes: [Node]) async throws {
    let accounts = try await nodes.host { try await $0.host("accounts") { Account(actorSystem: $0) } }
    let baskets = try await nodes.host { try await $0.host("baskets") { Basket(actorSystem: $0) } }
    try await report("an actor by key, pipelined", calls: count) { count in
        try await pipeline(count) { try await accounts[account($0)].pipeline.deposit(1) }
    }
    try await report("an actor by key, awaited", calls: count / 100) { count in
        for number in 0..<count { _ = try await accounts[account(number)].deposit(1) }
    }
    try await report("an actor by key, 64 tasks", calls: count / 10) { count in
        try await inTasks(count) { _ = try await accounts[account($0)].deposit(1) }
    }
    try await report("two actors, 64 tasks", calls: count / 10) { count in
        try await inTasks(count) { try await accounts[account($0)].pay(1, to: account(31 * $0 + 7)) }
    }
    try await report("one of 50 lines, 64 tasks", calls: count / 100) { count in
        try await inTasks(count) {
            try await baskets[$0 % 100].replaceLast(with: BasketLine(item: account($0), price: 5))
        }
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
