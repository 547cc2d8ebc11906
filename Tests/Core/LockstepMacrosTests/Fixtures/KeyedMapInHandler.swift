import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedMapInHandler {
    var balances = KeyedMap<String, Int>()

    func sessionEnded(_ session: SessionKey) { balances[session.description] = 1 }
    // expected-error @-1 {{'sessionEnded(_:)' has no keys, so it cannot use 'balances'; call a keyed method with 'timer(after: .zero)'}}
}
