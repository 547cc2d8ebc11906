import Testing

@_spi(Services) @testable import Lockstep
@testable import LockstepEncoding

@Suite("A release must have a place for the state of the release before it")
struct StateUpgradeTests {
    private func schema(
        level: Int = 1, _ properties: [String] = [], maps: [KeyedMapNames]? = nil, keys: [String] = ["payer"]
    ) -> ActorSchema {
        var method = ActorSchema.Method(number: 1, name: "pay(_:_:)", kind: .update, signature: [], keys: keys)
        method.parameterNames = ["payer", "payee"]
        let names = properties + (maps ?? []).flatMap(\.all)
        var schema = ActorSchema(
            type: "Ledger", level: level, methods: [method],
            properties: Dictionary(uniqueKeysWithValues: names.map { ($0, "Int") }))
        schema.keyedMaps = maps
        return schema
    }

    private func map(_ name: String, from former: String? = nil) -> KeyedMapNames {
        KeyedMapNames(name, former: former.map { [.init($0, before: 2, isReversible: true)] } ?? [])
    }

    @Test("A property may come or go, but a rename needs a declaration")
    func properties() {
        #expect(StateUpgrade.loss(reading: schema(["a"]), by: schema(["a", "b"])) == nil)
        #expect(StateUpgrade.loss(reading: schema(["a", "b"]), by: schema(["a"])) == nil)
        var renamed = schema(level: 2, ["b"])
        #expect(StateUpgrade.loss(reading: schema(["a"]), by: renamed)?.contains("@Renamed") == true)
        renamed.migrationLevels = [2]
        #expect(StateUpgrade.loss(reading: schema(["a"]), by: renamed) == nil)
        #expect(StateUpgrade.loss(reading: schema(level: 2, ["a"]), by: renamed) != nil)
    }

    @Test("Each change that would lose entries is refused, by the disk and by a member")
    func keyedMaps() {
        let euros = schema(level: 2, ["calls"], maps: [map("euros")])
        let cents = schema(level: 2, maps: [map("cents", from: "euros")])
        let changes = [
            (cents, schema(level: 3, maps: [map("cents")]), "have no place"),
            (euros, cents, "the level of the first release"),
            (euros, schema(level: 3, maps: [map("euros"), map("calls")]), "@PerShard"),
            (euros, schema(level: 3, maps: [map("euros")], keys: ["payer", "payee"]), "other keys"),
        ]
        for (old, new, words) in changes {
            #expect(StateUpgrade.loss(reading: old, by: new)?.contains(words) == true)
            #expect(StateUpgrade.loss(running: new, on: "b", beside: old, on: "a")?.contains(words) == true)
        }
    }

    @Test("A release that migrates a keyed map may drop another property")
    func migratesAndDrops() {
        let new = schema(level: 2, maps: [map("cents", from: "euros")])
        #expect(StateUpgrade.loss(reading: schema(["calls"], maps: [map("euros")]), by: new) == nil)
    }

    @Test("A new keyed map needs a new level to run beside the old release", arguments: [1, 2])
    func newMap(level: Int) {
        let old = schema(maps: [map("euros")])
        let new = schema(level: level, maps: [map("euros"), map("notes")])
        #expect((StateUpgrade.loss(running: new, on: "b", beside: old, on: "a") == nil) == (level == 2))
        #expect((StateUpgrade.loss(running: old, on: "a", beside: new, on: "b") == nil) == (level == 2))
    }
}
