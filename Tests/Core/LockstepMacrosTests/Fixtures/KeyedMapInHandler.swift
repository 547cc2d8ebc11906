import Distributed
import LockstepShards

@Replicated
distributed actor KeyedMapInHandler {
    var balances = KeyedMap<String, Int>()

    func effectFailed(_ failure: EffectFailure) { balances[failure.reason] = 1 }
    // expected-error @-1 {{'effectFailed(_:)' has no keys, so it cannot use 'balances'; call a keyed method with 'after(.zero)'}}
}
