import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor PerShardMap {
    var balances = KeyedMap<String, Int>()
    @PerShard var limits = KeyedMap<String, Int>()
    // expected-error @-1 {{'@PerShard' can only mark a stored property of a '@Replicated distributed actor' that is no 'KeyedMap'; remove it}}
    // expected-note @-2 {{remove '@PerShard'}}
}
