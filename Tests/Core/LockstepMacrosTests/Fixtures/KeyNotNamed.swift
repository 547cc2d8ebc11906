import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyNotNamed {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "payer")
    distributed func transfer(from payer: String, to payee: String) {
        balances[payer] = 0
        balances[payee] = 1
        // expected-error @-1 {{'payee' may be in another shard; add "payee" to '@Keyed(by:)'}}
    }
}
