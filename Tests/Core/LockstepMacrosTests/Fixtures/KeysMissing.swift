import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeysMissing {
    var balances = KeyedMap<String, Int>()

    distributed func close(_ account: String) { balances[account] = nil }
    // expected-error @-1 {{an update that uses 'balances' must name its keys; mark it '@Keyed(by:)'}}

    @Query distributed func count() -> Int { balances.count }
}
