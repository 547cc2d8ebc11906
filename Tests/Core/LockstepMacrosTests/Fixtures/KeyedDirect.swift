import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedDirect {
    var balances = KeyedMap<String, Int>()

    @Keyed(by: "account") @Direct
    // expected-error @-1 {{'@Keyed' can only mark an update or a query of a '@Replicated distributed actor'; remove it}}
    // expected-note @-2 {{remove '@Keyed(by: "account")'}}
    distributed func ping(_ account: String) {}
}
