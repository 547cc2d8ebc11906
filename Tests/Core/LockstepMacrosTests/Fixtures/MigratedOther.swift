import Lockstep

@Replicated(level: 2)
distributed actor MigratedOther {
    @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }) let cents = 0
    // expected-error @-1 {{'@Migrated' can only mark a replicated variable of a '@Replicated distributed actor'; remove it}}
}
