import Lockstep

/// The text of a Python module with two classes for each actor: one that blocks, and one for asyncio.
struct PythonModule {
    /// A method, as both classes have it.
    private struct Method {
        let source: ActorSchema.Method
        let name: String
        /// The name of the module's constant that describes the method.
        let constant: String
        let parameters: [(name: String, annotation: String)]
        let result: String

        /// - Parameter isByKey: True for a method of one key's actor, which has the first argument already.
        func definition(isAsync: Bool, isByKey: Bool, summary: String) -> String {
            let parameters = parameters.dropFirst(isByKey ? 1 : 0)
            let call = isByKey ? "self._group._call(\(constant), self._key" : "self._call(\(constant)"
            let heading = parameters.map { ", \($0): \($1)" }.joined()
            let arguments = parameters.map { ", \($0.name)" }.joined()
            return """
                    \(isAsync ? "async " : "")def \(name)(self\(heading)) -> \(result):
                        \"""\(summary)\"""
                        return \(isAsync ? "await " : "")\(call)\(arguments))
                """
        }
    }

    private var types: PythonTypes
    private var sections: [String] = []

    init(_ actors: [HostedActor]) throws {
        types = PythonTypes(for: actors)
        var written: [HostedActor] = []
        for actor in actors
        where !written.contains(where: { $0.schema == actor.schema && $0.isSharded == actor.isSharded }) {
            written.append(actor)
            try add(actor)
        }
    }

    var text: String {
        let body = (types.classes + (types.wrappers.isEmpty ? [] : [types.wrappers.joined(separator: "\n")]) + sections)
            .joined(separator: "\n\n\n")
        let standard = ["builtins", "enum"].filter { body.contains("\($0).") }.map { "import \($0)\n" }.joined()
        let typing = ["Annotated", "Any", "NewType"].filter { name in
            ["[", "(", " ", "]", ",", "\n", ":"].contains { body.contains(name + $0) }
        }
        return """
            \"""The actors of a Lockstep cluster. `lockstep schema --python` has written this module; do not edit it.\"""

            from __future__ import annotations

            \(standard)\(typing.isEmpty ? "" : "from typing import \(typing.joined(separator: ", "))\n")
            import lockstep
            from lockstep import wire
            from lockstep.groups import Actor, Method


            \(body)
            """
    }

    private mutating func add(_ actor: HostedActor) throws {
        let schema = actor.schema
        let type = actor.schema.type.capitalizedWords
        let name = types.names.take(type, actor.group.capitalizedWords + type)
        let constant = types.names.take("_" + name.snakeCased.uppercased())
        let change = schema.change.map { types.annotation(of: $0, in: schema) } ?? "None"
        let needed = schema.closure(of: schema.methods.flatMap { $0.signature + [$0.failure].compactMap(\.self) })
        let encoded = Array(try actor.encodedSchema(withTypes: needed.contains))
        let lines = stride(from: 0, to: encoded.count, by: 100).map {
            "\n    \"\(String(encoded[$0...].prefix(100)))\""
        }
        var constants = [
            """
            \(constant) = Actor(
                \(actor.group.pythonLiteral),\(lines.joined()),
                change=\(change),
                is_sharded=\(actor.isSharded ? "True" : "False"),
            )
            """
        ]
        var names = PythonNames(reserving: ["builtins", "changes", "outcome", "reading", "wire", "within"])
        let methods = actor.methods.map { describe($0, of: actor, prefix: constant, &names, &constants) }
        sections.append(constants.joined(separator: "\n"))
        let byKey = methods.filter(\.source.takesKey)
        for isAsync in [false, true] {
            let className = isAsync ? types.names.take("Async" + name) : name
            let heading = """
                class \(className)(lockstep.\(isAsync ? "Async" : "")Group[\(change)]):
                    \"""The actor `\(schema.type)`\(isAsync ? ", for asyncio" : ""). `client.group` opens "\(actor.group)" by default.\"""

                    _actor = \(constant)
                """
            var definitions = methods.filter { !$0.source.takesKey }.map { method in
                let place =
                    !actor.isSharded ? "" : method.source.keys == nil ? " in every shard" : " in the shard of its keys"
                return method.definition(
                    isAsync: isAsync, isByKey: false,
                    summary: "Runs the \(method.source.kind) `\(method.source.name)`\(place).")
            }
            if let key = byKey.first?.parameters.first?.annotation {
                definitions.append(addClass(forKey: key, of: className, byKey, isAsync: isAsync))
            }
            sections.append(([heading] + definitions).joined(separator: "\n\n"))
        }
    }

    /// Adds the class for the actor of one key, and returns the subscript of the class `owner`, which makes its instances.
    private mutating func addClass(forKey key: String, of owner: String, _ methods: [Method], isAsync: Bool) -> String {
        let name = types.names.take(owner + "ByKey")
        let heading = """
            class \(name):
                \"""The actor of one key in `\(owner)`.\"""

                def __init__(self, group: \(owner), key: \(key)) -> None:
                    self._group = group
                    self._key = key
            """
        let definitions = methods.map {
            $0.definition(isAsync: isAsync, isByKey: true, summary: "Runs the \($0.source.kind) `\($0.source.name)`.")
        }
        sections.append(([heading] + definitions).joined(separator: "\n\n"))
        return """
                # Python would otherwise iterate over the keys 0, 1, 2 and so on, without an end.
                __iter__ = None

                def __getitem__(self, key: \(key)) -> \(name):
                    \"""Returns the actor of a key. Nothing is sent until a method is called.\"""
                    return \(name)(self, key)
            """
    }

    private mutating func describe(
        _ method: ActorSchema.Method, of actor: HostedActor, prefix: String, _ names: inout PythonNames,
        _ constants: inout [String]
    ) -> Method {
        let base = String(method.name.prefix { $0 != "(" }).snakeCased
        // Methods of one name get their labels too, and then their types. So adding one does not give an old name to another method.
        let isOverloaded = actor.methods.count { String($0.name.prefix { $0 != "(" }).snakeCased == base } > 1
        let hasTwin = actor.methods.count { $0.name.snakeCased == method.name.snakeCased } > 1
        let name = names.take(
            hasTwin
                ? "\(method.name) \(method.signature.dropLast())".snakeCased
                : isOverloaded ? method.name.snakeCased : base)
        var parameterNames = PythonNames(reserving: ["self"])
        let swiftNames = method.parameterNames ?? method.signature.dropLast().indices.map { "_\($0)" }
        let parameters = zip(swiftNames, method.signature).map {
            (
                name: $0 == "self" && method.takesKey ? "the key" : parameterNames.take($0.snakeCased),
                annotation: types.annotation(of: $1, in: actor.schema)
            )
        }
        var result = types.annotation(of: method.signature.last ?? "Void", in: actor.schema)
        if actor.isSharded, method.keys == nil, result != "None" { result = types.list(of: result) }
        let keys = zip(swiftNames, parameters).filter { actor.isSharded && method.keys?.contains($0.0) == true }.map(
            \.1.name.pythonLiteral)
        let constant = types.names.take("\(prefix)_\(name.uppercased())")
        let arguments =
            [
                name.pythonLiteral, "\(method.number)",
                "{\(parameters.map { "\($0.pythonLiteral): \($1)" }.joined(separator: ", "))}", result,
            ] + [method.failure.map { "error=\(types.annotation(of: $0, in: actor.schema))" }].compactMap(\.self)
            + (keys.isEmpty ? [] : ["keys=[\(keys.joined(separator: ", "))]"])
        constants.append("\(constant): Method[\(result)] = Method(\(arguments.joined(separator: ", ")))")
        return Method(source: method, name: name, constant: constant, parameters: parameters, result: result)
    }
}
