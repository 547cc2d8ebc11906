import Distributed
@_spi(Services) import LockstepShards

@Replicated
distributed actor KeyedMapBehindHandler {
    var balances = KeyedMap<String, Int>()

    func sessionEnded(_ session: SessionKey) { undo(session.description) }
    // expected-error @-1 {{'sessionEnded(_:)' has no keys, so it cannot use a 'KeyedMap' through 'undo'; call a keyed method with 'timer(after: .zero)'}}

    private func undo(_ account: String) { self.clear(account) }

    private func clear(_ account: String) { balances[account] = nil }
}
