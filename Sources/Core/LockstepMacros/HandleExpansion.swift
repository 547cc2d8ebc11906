extension ActorDescription {
    /// The type through which a group is called.
    var handleMember: String {
        let group = """
            /// The group that is called.
            \(access)let group: Lockstep.Group<\(name)>

            /// Makes a handle for a group.
            \(access)init(_ group: Lockstep.Group<\(name)>) { self.group = group }
            """
        let body =
            [group] + methods.flatMap { $0.lines { $0.kind == .direct ? [] : ["", $0.handleMethod] } }
            + ["", pipelineMembers, "", batchMembers, "", allMembers, "", onMemberMembers]
        return """
            /// The typed way to call a group of ``\(name.withoutBackticks)``.
            \(body.inBraces(after: "\(access)struct Handle: Lockstep.ReplicatedHandle"))
            """
    }
}

extension MethodDescription {
    fileprivate var handleMethod: String {
        let summary = isQuery ? "Asks one replica for `\(fullName)`." : "Runs `\(fullName)` on every replica."
        let action = isQuery ? "query" : "update"
        return calling(action, returning: result, summary: "/// \(summary)")
    }

    /// A method of the same parameters that sends them to the group.
    func calling(_ action: String, returning result: String?, summary: String) -> String {
        encoding(
            for: "await self.group.\(action)", effects: "async throws", returning: result, summary: summary)
    }

    /// A method of the same parameters that encodes them for `receiver`.
    ///
    /// - Parameters:
    ///   - keys: An argument that comes before the method's number.
    ///   - summary: The doc comment for a method that has none.
    func encoding(
        for receiver: String, after keys: String? = nil, effects: String, returning result: String?, summary: String,
        attributes: [String] = [],
        isMutating: Bool = false
    ) -> String {
        declaring(
            encode(for: effects.isEmpty ? receiver : "try \(receiver)", after: keys), effects: effects,
            returning: result, summary: summary,
            attributes: attributes, isMutating: isMutating)
    }

    /// A method of the same parameters with another body.
    func declaring(
        _ content: String, effects: String, returning result: String?, summary: String, attributes: [String] = [],
        isMutating: Bool = false
    ) -> String {
        let isDocumented = preamble.contains { $0.hasPrefix("//") || $0.hasPrefix("/*") }
        let added = attributes.filter { !preamble.contains($0) }
        let returned = result.map { " -> \($0)" } ?? ""
        let lines = (isDocumented ? [] : [summary]) + preamble + added
        let body =
            isProperty
            ? [[content].inBraces(after: "get\(effects.afterSpace)")].inBraces(
                after: "\(access)\(isolation(effects))var \(name): \(result ?? "Void")")
            : [content].inBraces(
                after:
                    "\(access)\(isMutating ? "mutating " : isolation(effects))\(heading)\(effects.afterSpace)\(returned)"
            )
        return (lines + [body]).joined(separator: "\n")
    }

    private var heading: String {
        let list = parameters.map { parameter in
            let defaultValue = parameter.defaultValue.map { " = \($0)" } ?? ""
            return "\(parameter.heading): \(parameter.type)\(defaultValue)"
        }
        return "func \(name)(\(list.joined(separator: ", ")))"
    }

    /// Keeps an async call on the caller's executor: a hop for each call takes longer than the call does.
    private func isolation(_ effects: String) -> String { effects.hasPrefix("async") ? "nonisolated(nonsending) " : "" }

    /// The code that sends a call in its shortest form.
    private func encode(for receiver: String, after keys: String?) -> String {
        let whole = encode(parameters, as: number, for: receiver, after: keys)
        if shorterForms.isEmpty { return whole }
        let shorter = shorterForms.reversed().map { form in
            var conditions = form.omitted.map { place in
                "Lockstep.CallArguments.isDefault(\(parameters[place].name), \(parameters[place].constantDefault ?? ""))"
            }
            if let isConstant = condition(of: form) { conditions.append(isConstant) }
            let kept = parameters.indices.filter { !form.omitted.contains($0) }.map { parameters[$0] }
            return ["return \(encode(kept, as: form.number, for: receiver, after: keys))"]
                .inBraces(after: "if \(conditions.joined(separator: ", "))")
        }
        return (shorter + ["return \(whole)"]).joined(separator: "\n")
    }

    private func encode(_ parameters: [Parameter], as number: MethodNumber, for receiver: String, after keys: String?)
        -> String
    {
        let send = "\(receiver)(\(keys.map { "\($0), " } ?? "")\(number))"
        let values = (hasActorKey ? ["self.actorKey"] : []) + parameters.map(\.name)
        if values.isEmpty { return "\(send) { _ in }" }
        // The user may have a parameter of the closure's name.
        let arguments = "call".avoiding(parameters.map(\.name))
        let body = ["\(arguments) in"] + values.map { "    try \(arguments).add(\($0))" }
        return "\(send) { \(body.joined(separator: "\n"))\n}"
    }
}
