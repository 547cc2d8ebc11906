import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyLiteral {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "payer")
    distributed func charge(_ payer: String) { self.balances["fees"] = 1 }
    // expected-error @-1 {{the key "fees" may be in another shard; pass it as an argument, and name that in '@Keyed(by:)'}}
}
