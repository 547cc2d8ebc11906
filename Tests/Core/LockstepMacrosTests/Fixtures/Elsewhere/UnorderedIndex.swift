import Distributed
import LockstepShards

@Replicated(key: Int.self)
distributed actor UnorderedIndex {
    @Indexed private var count = 0
    @Indexed private var names: [String] = []
    // error @-1: 'init(_:_:)' is unavailable: a variable with '@Indexed' must be 'Comparable'

    distributed func increment() { count += 1 }
}
