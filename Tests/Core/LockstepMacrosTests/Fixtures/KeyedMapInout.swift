import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedMapInout {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "account")
    distributed func reset(_ account: String) { clear(&balances) }
    // expected-error @-1 {{a function could replace 'balances' whole, which no rollback would undo; pass one entry instead}}

    private func clear(_ map: inout KeyedMap<String, Int>) { map = KeyedMap() }
}
