import Distributed
@_spi(Services) import LockstepShards

@Replicated(level: 2)
distributed actor MigratedName {
    @Migrated(from: "money", at: 2, up: { (euros: Int) in euros * 100 }) var money = KeyedMap<String, Int>()
    // expected-error @-1 {{the name 'money' is in use; give each form of a variable a new name}}
}
