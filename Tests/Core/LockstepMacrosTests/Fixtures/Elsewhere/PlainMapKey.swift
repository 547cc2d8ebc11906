import Distributed
import Lockstep
@_spi(Services) import LockstepShards

struct Seat: Hashable, Codable, Sendable {}

@Replicated
distributed actor PlainMapKey {
    private var prices = KeyedMap<Seat, Int>()
    // error @-1: type 'Seat' does not conform to protocol 'ShardKey'

    @Keyed(by: "seat") distributed func book(_ seat: Seat) { prices[seat] = 1 }
    @Keyed(by: "seats") @Query distributed func count(_ seats: [Seat]) -> Int { seats.count }
}
