import Distributed
import LockstepShards

final class Plain {}

@Replicated(key: Int.self)
distributed actor PlainVariableByKey {
    private var count = 0
    private var plain = Plain()
    // error @-1: 'require' is unavailable: a variable of an actor by key must be 'Codable & Sendable'

    distributed func increment() { count += 1 }
}
