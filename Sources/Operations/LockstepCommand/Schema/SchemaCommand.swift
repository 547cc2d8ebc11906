import ArgumentParser
import FoundationEssentials
import Lockstep
import LockstepConsole

/// Describes the actors of a running cluster for programs in other languages.
struct SchemaCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "schema",
        abstract: "Print the methods and types of a cluster's actors, as JSON or as a Python module.",
        discussion: """
            Run the command on the host of a node, as the user that runs the node:

                lockstep schema --python > shop.py
            """)

    @Argument(help: "The groups to describe. By default, all groups of your own actors are described.")
    var groups: [String] = []

    @Option(help: .cluster)
    var cluster: String?

    @Flag(help: "Print a Python module with a class for each actor, instead of one line of JSON for each group.")
    var python = false

    func run() throws {
        let hosted = try hostedActors()
        if let missing = groups.first(where: { name in !hosted.contains { $0.group == name } }) {
            throw ProgramFailure("No node of this host hosts \"\(missing)\". `lockstep status` lists the groups.")
        }
        let actors = hosted.filter { groups.isEmpty ? !$0.isBuiltIn : groups.contains($0.group) }
        guard !actors.isEmpty else {
            throw ProgramFailure(
                "The nodes of this host have none of your own actors. Start the program that hosts them.")
        }
        for line in python ? [try PythonModule(actors).text] : try actors.map({ try $0.json.line() }) {
            Terminal.writeLine(line)
        }
    }

    /// Returns the actors of all nodes of this host that answer, by the names of their groups.
    private func hostedActors() throws -> [HostedActor] {
        let answers = try StatusAddress.all(inOne: cluster).map { address in
            Result { try NodeStatus(at: address, hashingState: false) }
        }
        // A node that is starting or stopping has no schemas to give. If no node answers, the first error is thrown.
        let nodes = answers.compactMap { try? $0.get() }
        if nodes.isEmpty {
            guard let failure = answers.first else { throw NoNodes(cluster: cluster) }
            _ = try failure.get()
        }
        var actors: [String: HostedActor] = [:]
        for node in nodes {
            let families = node.shardsByFamily
            let shards = Set(families.values.joined().map(\.id))
            for group in node.groups where !shards.contains(group.id) {
                let first = families[group.id]?.first
                actors[group.id.name] = HostedActor(
                    group: group.id.name, schema: (first ?? group).schema, isSharded: first != nil)
            }
        }
        return actors.values.sorted { $0.group < $1.group }
    }
}

/// A group, or all shards of an actor.
struct HostedActor {
    let group: String
    let schema: ActorSchema
    let isSharded: Bool

    /// True for the groups of Lockstep's own modules, and for groups without methods to call.
    var isBuiltIn: Bool {
        ["coordination.", "collectives.", "lockstep."].contains(where: group.hasPrefix)
            || ["FileTree", "ReplicatedObject", "ShardMap", "StoreShard"].contains(schema.type) || methods.isEmpty
    }

    /// The updates and queries that the actor itself declares.
    var methods: [ActorSchema.Method] {
        schema.methods.filter { $0.kind != .direct && !$0.name.hasPrefix("lockstep.") }
    }

    /// Returns the schema that a client presents, in base64. It has no properties, so a change of the state does not concern the client.
    func encodedSchema(withTypes isNeeded: (String) -> Bool = { _ in true }) throws -> String {
        let methods = schema.methods.filter { $0.kind != .direct }.map {
            ActorSchema.Method(
                number: $0.number, name: $0.name, oldName: $0.oldName, kind: $0.kind, signature: $0.signature,
                failure: $0.failure,
                keys: $0.keys)
        }
        let presented = ActorSchema(
            type: schema.type, level: schema.level, methods: methods, types: schema.types.filter { isNeeded($0.key) })
        return Data(try WireWriter.bytes(of: presented)).base64EncodedString()
    }

    var json: JSONObject {
        get throws { ["group": group, "isSharded": isSharded, "schema": schema, "encoded": try encodedSchema()] }
    }
}
