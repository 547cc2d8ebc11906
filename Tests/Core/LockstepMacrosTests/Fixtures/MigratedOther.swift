import Distributed
import LockstepShards

@Replicated(level: 2)
distributed actor MigratedOther {
    @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }) var cents = 0
    // expected-error @-1 {{'@Migrated' can only mark a 'KeyedMap' variable of a '@Replicated distributed actor'; use '@Migration' for other state}}
}
