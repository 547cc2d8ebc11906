import Foundation
@_spi(Services) import LockstepShards

struct Declined: Error, Codable, Equatable { let amount: Int }

/// Notes the calls of each basket, and declines amounts above 100.
@Replicated
distributed actor Till {
    private var amounts: [String: [Int]] = [:]

    distributed func charge(_ amount: Int, for basket: String) throws -> Int {
        guard amount <= 100 else { throw Declined(amount: amount) }
        amounts[basket, default: []].append(amount)
        return amount
    }

    @Query distributed func charges() -> [String: [Int]] { amounts }
}

@Replicated(key: String.self)
distributed actor Basket: ResultAware {
    typealias Change = Int

    private struct Visit: Codable { var count = 0 }

    private let capacity = 1_000_000
    private var items = 0
    private var note: String? = "new"
    private var visit = Visit()
    private var outcomes: [Int] = []

    @discardableResult
    distributed func add(_ count: Int = 1) throws(Declined) -> Int {
        items += count
        publish(items)
        guard (0...capacity).contains(items) else { throw Declined(amount: count) }
        return items
    }

    distributed func annotate(_ text: String?) { note = text }

    distributed func keep(for seconds: Int) { timer("expiry", after: .seconds(seconds)).expire() }

    distributed func keepForEver() -> Bool { cancelTimer("expiry") }

    distributed func expire() { delete() }

    distributed func pay(_ amount: Int) { call(Till.Handle(named: "till")).charge(amount, for: key) }

    distributed func send(_ text: String, to other: String) {
        call(Basket.Sharded(named: "baskets")[other]).append(text)
    }

    distributed func append(_ text: String) { note?.append(text) }

    distributed func doEverythingAndThrow() throws {
        delete()
        try add(7)
        timer(after: .zero).add(100)
        pay(1)
        throw Declined(amount: 0)
    }

    /// Gives before it takes, so that a refusal has to undo the other basket.
    @Keyed(by: "other")
    distributed func give(_ count: Int, to other: String) throws {
        try withActor(other) { _ = try $0.add(count) }
        pay(try add(-count))
    }

    @Keyed(by: "other")
    distributed func give(_ count: Int, to other: String, in seconds: Int) {
        timer("gift", after: .seconds(seconds)).give(count, to: other)
    }

    distributed func steal(from other: String) { items += 1 + withActor(other) { exchange(&$0.items, with: 0) } }

    @Keyed(by: "others") @Query
    distributed func sum(with others: [String]) -> Int { others.reduce(items) { $0 + withActor($1) { $0.items } } }

    distributed var size: Int { items }

    @Query distributed func text() -> String? { note }

    @Query distributed func results() -> [Int] { outcomes }

    func effectSucceeded(_ result: EffectResult) {
        // `append` has no result.
        if let amount = try? result.value(as: Int.self) { outcomes.append(amount) }
    }

    func effectFailed(_ failure: EffectFailure) { outcomes.append(-((failure.error as? Declined)?.amount ?? 0)) }
}

enum Euros {
    @Replicated(key: UUID.self)
    distributed actor Wallet {
        private var euros = 0

        distributed func deposit(_ amount: Int) { euros += amount }

        @Keyed(by: "other")
        distributed func pay(_ amount: Int, to other: UUID) {
            deposit(-amount)
            withActor(other) { $0.deposit(amount) }
        }

        distributed var balance: Int { euros }
    }
}

enum Cents {
    @Replicated(key: UUID.self, level: 3)
    distributed actor Wallet {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 10 }, down: { $0 / 10 })
        @Migrated(from: "dimes", at: 3, up: { (dimes: Int) in Int64(dimes) * 10 }, down: { Int($0 / 10) })
        private var cents: Int64 = 0
        private var currency = "EUR"

        distributed func deposit(_ amount: Int) { cents += Int64(amount) * 100 }

        @Keyed(by: "other")
        distributed func pay(_ amount: Int, to other: UUID) {
            deposit(-amount)
            withActor(other) { $0.deposit(amount) }
        }

        distributed var balance: Int { Int(cents / 100) }

        @Since(3) distributed var statement: String { "\(cents) \(currency)" }
    }
}

enum Misnamed {
    @Replicated(key: UUID.self, level: 2)
    distributed actor Wallet {
        private var money = 0

        distributed func deposit(_ amount: Int) { money += amount }
    }
}

enum Generous {
    @Replicated(key: UUID.self, level: 2)
    distributed actor Wallet {
        private var euros = 100
    }
}

enum Backdated {
    @Replicated(key: UUID.self, level: 4)
    distributed actor Wallet {
        @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 10 })
        @Migrated(from: "dimes", at: 3, up: { (dimes: Int) in Int64(dimes) * 10 })
        private var cents: Int64 = 0
        @Migrated(from: "currency", at: 3, up: { (currency: String) in currency.lowercased() })
        private var code = "eur"
    }
}

/// A sharded actor whose timers belong to their shard, and not to a key.
@Replicated
distributed actor Gazette {
    typealias Effect = Int

    static let readersPerIssue = 4096

    private var issues = KeyedMap<Int, Bool>()

    distributed func plan(_ issue: Int) { timer(after: .zero).send(issue) }

    @Keyed(by: "issue")
    distributed func send(_ issue: Int) {
        for reader in 0..<Self.readersPerIssue { perform(issue * Self.readersPerIssue + reader) }
        issues[issue] = true
    }
}

/// The timer of the key 0 fills the outbox.
@Replicated(key: Int.self)
distributed actor Newsletter {
    typealias Effect = Int

    private var issues = 0

    distributed func plan() { timer(after: .seconds(60)).send() }

    distributed func send() {
        for reader in 0..<(issues == 0 ? 16_384 : 1) { perform(reader) }
        issues += 1
    }

    @Query distributed func sent() -> Int { issues }
}
