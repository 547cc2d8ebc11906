import Distributed
import Lockstep
import LockstepShards

struct Receipt: Sendable {}

@Replicated
distributed actor PlainKeyedResult {
    @Keyed(by: "seat") distributed func book(_ seat: Int) -> Receipt { Receipt() }
    // error @-1: result type 'Receipt' of distributed instance method 'book' does not conform to serialization requirement 'Decodable'
}
