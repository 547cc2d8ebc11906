extension ActorDescription {
    /// True if the actor can be hosted in shards.
    var isSharded: Bool {
        methods.flatMap(\.elements).contains { $0.keys != nil }
            || properties.flatMap(\.elements).contains(where: \.isKeyedMap)
    }

    /// The members that an actor with keyed methods needs.
    var shardMembers: [String] {
        [
            """
            /// The slots that this replica owns, and the calls that wait for them.
            \(access)let lockstepShard = LockstepShards.Shard()
            """, shardedMember,
        ]
    }

    private var shardedMember: String {
        let maps = properties.flatMap {
            $0.lines { property in
                guard property.isKeyedMap, !property.isConstant else { return [] }
                guard keyType == nil else { return ["actor.lockstepActors.join(&visit, named: \(property.label))"] }
                return ["visit.visit(&actor.\(property.name), named: \(property.label))"]
            }
        }
        let head = """
            \(shardsProperty)

            /// Makes a handle for some shards.
            \(access)init(_ shards: LockstepShards.Shards<\(name)>) { self.shards = shards }

            /// Returns the part of a replica that knows its slots.
            \(access)static var shardOf: (isolated \(name)) -> LockstepShards.Shard { { $0.lockstepShard } }

            /// Passes each keyed map of a replica to some work.
            \(access)static var visitMaps: (isolated \(name), inout LockstepShards.KeyedMapVisit) -> Void {
                { actor, visit in \(maps.joined(separator: "\n"))
                }
            }

            /// Runs a handler of a replica, and rolls it back if it fails.
            \(access)static var runHandler: (isolated \(name), () -> Swift.Void) throws -> Swift.Void {
                { actor, handler in \(hasAtomicMethods ? "try actor.lockstepAtomically(handler)" : "handler()") }
            }

            \(keyedMapsMember)
            """
        let all = part("all", typed: "All", is: "The methods without keys, which run in every shard.") {
            $0.keys == nil && $0.kind != .direct ? $0.allShardsMethod : nil
        }
        let calls = keyType == nil ? keyedMethods + ["", all] : ["", keySubscript]
        let body = [head] + calls
        return """
            /// The typed way to call the shards of ``\(name.withoutBackticks)`` by key.
            \(body.inBraces(after: "\(access)struct Sharded: LockstepShards.ShardedHandle"))
            """
    }

    /// The methods of a handle that are called by key, and their pipeline.
    var keyedMethods: [String] {
        let pipeline = part(
            "pipeline", typed: "Pipeline", is: "The keyed updates, begun without waiting for the ones before."
        ) {
            $0.keys != nil && $0.kind == .update ? $0.keyedPipelineMethod : nil
        }
        return each { $0.keys == nil ? nil : $0.keyedMethod } + ["", pipeline]
    }

    /// The stored properties of a type whose methods call the shards.
    var callingProperties: [String] {
        [shardsProperty]
            + (keyType == nil ? [] : ["/// The key of the actor that is called.\n\(access)let actorKey: Key"])
    }

    private var keyedMapsMember: String {
        let items = properties.flatMap {
            $0.lines { property in
                guard !property.isConstant else { return [] }
                guard property.isKeyedMap else { return ["maps.hasPerShardState = true"] }
                if keyType != nil, property.migrations.isEmpty {
                    return ["LockstepShards.ActorTable<\(name)>.add(to: &maps, named: \(property.label))"]
                }
                let map =
                    "LockstepShards.KeyedMapForm(\(property.label), { (actor: isolated \(name)) in actor.\(property.name) })"
                let migrations = property.migrations.map { ".migrated(\($0.arguments(inside: name))\n)" }
                return ["maps.add(\(map)\(migrations.joined()))"]
            }
        }
        let body = ["\(items.isEmpty ? "let" : "var") maps = LockstepShards.KeyedMapList()"] + items + ["return maps"]
        return """
            /// The keyed maps, with their migrations.
            \(body.inBraces(after: "\(access)static var keyedMaps: LockstepShards.KeyedMapList"))
            """
    }

    private var shardsProperty: String {
        "/// The shards that are called.\n\(access)let shards: LockstepShards.Shards<\(name)>"
    }

    private func each(_ method: (MethodDescription) -> String?) -> [String] {
        methods.flatMap { $0.lines { element in method(element).map { ["", $0] } ?? [] } }
    }

    private func part(
        _ property: String, typed name: String, is summary: String, _ method: (MethodDescription) -> String?
    ) -> String {
        // The type must not hide one that the methods name.
        let type = name.avoiding(methods.flatMap(\.elements).flatMap(\.namesInHeading))
        return """
            /// \(summary)
            \(access)var \(property): \(type) { \(type)(shards: self.shards\(keyType == nil ? "" : ", actorKey: self.actorKey")) }

            /// \(summary)
            \((callingProperties + each(method)).inBraces(after: "\(access)struct \(type): Sendable"))
            """
    }
}

extension MethodDescription {
    /// Returns the expression for the method's keys.
    ///
    /// - Parameters:
    ///   - values: The expressions for the arguments.
    ///   - actorKey: The expression for the key of an actor by key, which comes first.
    func namedKeys(among values: [String], actorKey: String) -> String {
        let named = zip(parameters, values).filter { parameter, _ in
            keys?.contains(parameter.name.withoutBackticks) == true
        }
        let all = (hasActorKey ? [actorKey] : []) + named.map(\.1)
        return "LockstepShards.NamedKeys()" + all.map { ".adding(\($0))" }.joined()
    }

    var ownKeys: String { namedKeys(among: parameters.map(\.name), actorKey: "self.actorKey") }

    fileprivate var keyedMethod: String {
        encoding(
            for: "await self.shards.\(isQuery ? "query" : "update")", after: ownKeys, effects: "async throws",
            returning: result,
            summary: "/// Runs `\(fullName)` in the shard of its keys.")
    }

    fileprivate var keyedPipelineMethod: String {
        encoding(
            for: "await self.shards.begin", after: ownKeys, effects: "async throws",
            returning: "Lockstep.Call<\(result ?? "Void")>",
            summary: "/// Begins `\(fullName)` in the shard of its keys.")
    }

    fileprivate var allShardsMethod: String {
        encoding(
            for: "await self.shards.\(isQuery ? "queryAll" : "updateAll")", effects: "async throws",
            returning: "[\(result ?? "Void")]",
            summary: "/// Runs `\(fullName)` in every shard.", attributes: result == nil ? ["@discardableResult"] : [])
    }
}
