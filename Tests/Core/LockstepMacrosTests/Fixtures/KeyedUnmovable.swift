import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedUnmovable {
    var balances = KeyedMap<String, Int>()
    var count = 0
    // expected-error @-1 {{'count' cannot move between shards with a key; make it a 'KeyedMap', or mark it '@PerShard' if each shard has its own}}
    let fee = 1
    @PerShard var calls = 0
    @Local var cache = 0
}
