import Distributed
@_spi(Services) import LockstepShards
import LockstepTesting

struct Overdrawn: Error, Codable, Equatable { let missing: Int }

/// A key whose encoding fails.
struct BrokenKey: ShardKey {
    var keyBytes: [UInt8] { get throws { throw Overdrawn(missing: 0) } }
}

@Replicated
distributed actor Accounts {
    private var balances = KeyedMap<String, Int>()
    private var notes = KeyedMap<String, [UInt8]>()
    @PerShard private var deposits = 0

    @Keyed(by: "account") @discardableResult
    distributed func deposit(_ amount: Int, to account: String) -> Int {
        deposits += 1
        balances[account, default: 0] += amount
        return balances[account, default: 0]
    }

    @Keyed(by: "payer", "payee") @discardableResult
    distributed func transfer(_ amount: Int, from payer: String, to payee: String) throws -> Int {
        let left = balances[payer, default: 0] - amount
        guard left >= 0 else { throw Overdrawn(missing: -left) }
        balances[payer] = left
        balances[payee, default: 0] += amount
        return left
    }

    @Keyed(by: "account")
    distributed func close(_ account: String) { balances[account] = nil }

    @Keyed(by: "account")
    distributed func annotate(_ account: String, with note: [UInt8]) { notes[account] = note }

    @Keyed(by: "account")
    distributed func extendNote(of account: String, by more: [UInt8]) { notes[account, default: []] += more }

    @Keyed(by: "account")
    distributed func copyNote(of account: String) -> [UInt8]? { notes[account] }

    @Keyed(by: "account")
    distributed func depositLater(_ amount: Int, to other: String, from account: String) {
        timer(after: .zero).deposit(amount, to: other)
    }

    /// Uses a key that the macro cannot see.
    @Keyed(by: "account")
    distributed func tip(_ account: String) { balances[account + "'s waiter"] = 1 }

    @Keyed(by: "account") @Query
    distributed func count(beside account: String) -> Int { balances.count }

    @Keyed(by: "key")
    distributed func touch(_ key: BrokenKey) {}

    @Keyed(by: "account") @Query
    distributed func balance(of account: String) -> Int? { balances[account] }

    @Keyed(by: "account") @Query
    distributed func note(of account: String) -> [UInt8]? { notes[account] }

    @Keyed(by: "accounts") @Query
    distributed func sum(of accounts: [String]) -> Int { accounts.reduce(0) { $0 + balances[$1, default: 0] } }

    @Query distributed func total() -> Int { balances.values.reduce(0, +) }

    distributed func takeDeposits() -> Int { exchange(&deposits, with: 0) }
}

/// Pays by calls of ``Accounts``, and notes the answers.
@Replicated
distributed actor Payroll: ResultAware {
    private var results: [Int] = []

    distributed func pay(_ amount: Int, from payer: String, to payee: String) {
        call(Accounts.Sharded(named: "accounts")).transfer(amount, from: payer, to: payee)
    }

    func effectSucceeded(_ result: EffectResult) { results.append((try? result.value()) ?? .min) }

    func effectFailed(_ failure: EffectFailure) { results.append(-((failure.error as? Overdrawn)?.missing ?? 0)) }

    @Query distributed func outcomes() -> [Int] { results }
}

let names = (0..<200).map { "account-\($0)" }

func hostAccounts(
    on nodes: [Node], shards: Int = 4, placement: ReplicaPlacement = .replicas(2, atLeast: 1),
    options: GroupOptions = GroupOptions()
) async throws -> [Accounts.Sharded] {
    var handles: [Accounts.Sharded] = []
    for node in nodes {
        handles.append(
            try await node.hostChecked("accounts", shards: shards, placement: placement, options: options) {
                Accounts(actorSystem: $0)
            })
    }
    return handles
}

extension Accounts.Sharded {
    /// Gives each of ``names`` 100.
    func fill() async throws {
        var calls: [Call<Int>] = []
        for name in names { calls.append(try await pipeline.deposit(100, to: name)) }
        for call in calls { _ = try await call.value }
    }

    /// Makes random transfers until `body` has returned. An error of Lockstep fails the test.
    func transferring(while body: () async throws -> Void) async throws {
        let callers = (0..<4).map { _ in
            Task {
                while !Task.isCancelled {
                    let payer = names[.random(in: 0..<200)]
                    let payee = names[.random(in: 0..<200)]
                    do {
                        _ = try await Task { try await transfer(.random(in: 1...60), from: payer, to: payee) }.value
                    } catch is Overdrawn {}
                }
            }
        }
        defer { for caller in callers { caller.cancel() } }
        try await body()
        for caller in callers { caller.cancel() }
        for caller in callers { try await caller.value }
    }
}
