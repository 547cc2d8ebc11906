import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedLabel {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "to")
    // expected-error @-1 {{'@Keyed(by:)' takes the names of the method's parameters, as string literals; choose from "amount", "account"}}
    distributed func deposit(_ amount: Int, to account: String) {}
}
