import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedMapAssigned {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "account")
    distributed func reset(_ account: String) { balances = KeyedMap() }
    // expected-error @-1 {{assigning 'balances' would replace the entries of all keys in a shard; change one key at a time}}
}
