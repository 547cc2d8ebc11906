import Lockstep

@Replicated(level: 2)
distributed actor MigratedDown {
    @Migrated(from: "euros", at: 2, up: { (euros: Int) in euros * 100 }, down: { $0 / 100 }) var cents = 0
    // expected-error @-1 {{the state of an actor without a key never returns to an earlier release; remove 'down'}}
}
