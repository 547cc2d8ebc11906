import Distributed
import Lockstep
import LockstepShards

struct Seat: Hashable, Codable, Sendable {}

@Replicated
distributed actor PlainKey {
    @Keyed(by: "seat") distributed func book(_ seat: Seat) {}
    // error @-1: 'require' is unavailable: a parameter named in '@Keyed' must be a 'ShardKey', or a sequence of such keys
    @Keyed(by: "seat") distributed func free(_ seat: Seat) {}
}
