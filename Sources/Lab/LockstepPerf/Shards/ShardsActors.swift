import Distributed
@_spi(Services) import LockstepShards

/// The sharded actor of `lockstep-perf shards`.
@Replicated
distributed actor ShardedAccounts {
    private var balances = KeyedMap<String, Int>()

    @Keyed(by: "account")
    distributed func deposit(_ amount: Int, to account: String) { balances[account, default: 0] += amount }

    @Keyed(by: "payer", "payee")
    distributed func transfer(_ amount: Int, from payer: String, to payee: String) {
        balances[payer, default: 0] -= amount
        balances[payee, default: 0] += amount
    }

    @Query distributed func total() -> Int { balances.values.reduce(0, +) }
}

/// The same accounts in one group.
@Replicated
distributed actor UnshardedAccounts {
    private var balances = ReplicatedMap<String, Int>()

    distributed func deposit(_ amount: Int, to account: String) { balances[account, default: 0] += amount }
}

/// A group that calls a ``CallCounter``.
@Replicated
distributed actor Forwarder: ResultAware {
    private let target: GroupID
    private var returned = 0

    init(_ target: GroupID, actorSystem: LockstepSystem) {
        self.target = target
        self.actorSystem = actorSystem
    }

    distributed func forward(_ number: Int) { call(CallCounter.Handle(named: target)).add(number, 1, 2) }

    func effectSucceeded(_ result: EffectResult) { returned += 1 }

    @Query distributed func returnedCount() -> Int { returned }
}
