import Distributed
@_spi(Services) import LockstepShards

let spelledElsewhere = Int.self

@Replicated(key: spelledElsewhere)
// expected-error @-1 {{spell the type of the keys, as in 'UUID.self'}}
distributed actor UnspelledKey {}

@Replicated(key: Int.self)
distributed actor SinceByKey {
    @Since(2) distributed func ship() {}
    // expected-error @-1 {{level 2 is above that of the actor, 1; write '@Replicated(key: Int.self, level: 2)'}}
    // expected-note @-2 {{write '@Replicated(key: Int.self, level: 2)'}} {{10:22-10:26=self, level: 2}}
}

@Replicated(key: Int.self, level: 2)
distributed actor MembersByKey {
    @PerShard var calls = 0
    // expected-error @-1 {{an actor by key cannot use '@PerShard'; use a plain variable}}
    @Local var cache = 0
    // expected-error @-1 {{'cache' would be shared by all keys of a shard}}
    var map = KeyedMap<Int, Int>()
    // expected-error @-1 {{'map' belongs to one key, so it cannot be a 'KeyedMap'}}
    var observed = 0 { didSet {} }
    // expected-error @-1 {{'observed' is set before each call, so it cannot have observers}}
    #if os(Linux)
        var conditional = 0
    // expected-error @-1 {{'conditional' is stored with each key, so it must exist in every build}}
    #endif
    var unset: Int
    // expected-error @-1 {{'unset' needs an initial value of its own}}
    @Migrated(from: "euros", at: 2, up: { $0 * 100 }) var cents = 0
    // expected-error @-1 {{'cents' needs its former type in '@Migrated'}}

    init(actorSystem: LockstepSystem) {
        self.actorSystem = actorSystem
        unset = 0
    }

    @Direct distributed func ping() {}
    // expected-error @-1 {{an actor by key cannot use '@Direct'; use an update or a query}}
    @Migration(to: 2) static func upgrade(_ state: inout SavedState) throws {}
    // expected-error @-1 {{an actor by key cannot use '@Migration'; mark the variable '@Migrated'}}
    func viewChanged(_ view: GroupView) {}
    // expected-error @-1 {{'viewChanged(_:)' has no key, so no actor by key can run it}}
    distributed func name() -> ActorID { id }
    // expected-error @-1 {{'id' names the shard of an actor by key}}
    distributed func own() -> MembersByKey { self }
    // expected-error @-1 {{'self' runs all keys of its shard; use 'handle'}}
}

@Replicated(key: Int.self)
distributed actor UsesByKey {
    var count = 0
    // expected-note @-1 {{access to property 'count' is only permitted within distributed actor}}

    @Keyed(by: "other") distributed func give(to other: Int) { withActor(other) { $0.count += count } }
    // expected-error @-1 {{actor-isolated property 'count' can not be referenced}}

    distributed func add() {
        call(Sharded(named: "uses")[1]).add()
        call(handle).add()
    }
}

func useLikeOneGroup(_ node: Node, _ client: Client) async throws {
    let hosted = try await node.host("uses") { UsesByKey(actorSystem: $0) }
    let called = try await client.group(UsesByKey.self, "uses")
    // expected-warning @-1 {{an actor by key has shards; use 'shards(_:_:)'}}
    try await hosted[1].add()
    try await called[1].add()
}

// Forms of an actor by key that must compile without a diagnostic.

/// An actor that other modules can call.
@Replicated(key: String.self)
public distributed actor PublicByKey {
    private struct Line: Codable { var count = 0 }
    private enum Phase: Codable { case open, paid }

    private static let limit = 3

    private var lines: [Line] = []
    private var phase = Phase.open
    private var last: Line?
    /// A variable whose initial value is a static property.
    public private(set) var room = limit

    /// An update.
    public distributed func add() { lines.append(Line()) }

    @Query distributed func count() -> Int { lines.count }

    #if os(Linux)
        /// A conditional update.
        public distributed func pay() { phase = .paid }
    #else
        distributed func pay(_ amount: Missing) {}
    #endif
}

@Replicated(key: Int.self)
distributed actor VariableNamedKey {
    var key = ""

    distributed func set(key: String) { self.key = key }
}

@Replicated(key: Int.self)
distributed actor WithoutVariables {
    @Query distributed func double() -> Int { 2 * key }
}

@Replicated(key: Int.self)
distributed actor WithoutMembers {}
