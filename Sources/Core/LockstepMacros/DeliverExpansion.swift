extension ActorDescription {
    /// The dispatch of a delivered call by the number of its method.
    var deliverMember: String {
        let ofShard = ofShards("self.lockstepShard.deliver(&call, in: self)").first
        let cases =
            methods.flatMap {
                $0.lines {
                    [$0.deliverCase(isOfShard: ofShard != nil, isAtomic: isAtomic($0), needsActor: needsCreation)]
                }
            } + [
                "default:\n    \(ofShard ?? "call.rejectUnknownMethod()")"
            ]
        // Inside a deprecated method a call of another causes no warning.
        let isDeprecated = methods.contains { $0.elements.contains(where: \.isDeprecated) }
        let attribute = isDeprecated ? "@available(*, deprecated)\n" : ""
        let heading = "\(attribute)\(access)func deliver(_ call: inout Lockstep.Delivery)"
        let dispatch = "switch call.method {\n\(cases.joined(separator: "\n"))\n}"
        return """
            /// Runs the method that a delivered call names.
            \([dispatch].inBraces(after: heading))
            """
    }

    /// Returns true if a method is rolled back if it throws. An actor by key always runs on a copy.
    private func isAtomic(_ method: MethodDescription) -> Bool {
        // In a shard, any method throws if it uses a key that it has not named.
        method.kind == .update && keyType == nil && !checksBeforeChanging && (method.canThrow || isSharded)
    }

    /// True if some method is rolled back if it throws.
    var hasAtomicMethods: Bool { methods.contains { $0.elements.contains(where: isAtomic) } }

    /// True if an actor by key exists only after a method that is marked `@Creates`.
    var needsCreation: Bool { methods.contains { $0.elements.contains(where: \.creates) } }

    /// The source of the method that runs an update or a handler, and restores the properties if that code throws.
    var atomicMember: String {
        let copies = properties.flatMap { property in
            property.lines {
                $0.hasUndoLog
                    ? ["self.\($0.name).beginUndoLog()", "defer { self.\($0.name).endUndoLog() }"]
                    : $0.isConstant ? [] : ["let p\($0.index) = self.\($0.name)"]
            }
        }
        let restoring = assignments { $0.hasUndoLog ? "self.\($0.name).rollBack()" : $0.assignment }
        let body = copies + [restoring.inBraces(after: "return try self.actorSystem.attempt(method)")]
        return """
            /// Runs an update, and restores the replicated properties if the update throws.
            \(body.inBraces(after: "private func lockstepAtomically<Value>(_ method: () throws -> Value) throws -> Value"))
            """
    }
}

extension MethodDescription {
    fileprivate func deliverCase(isOfShard: Bool, isAtomic: Bool, needsActor: Bool) -> String {
        let invocation = isAtomic ? "try self.lockstepAtomically { \(self.invocation) }" : self.invocation
        let arguments = parameters.enumerated().map { index, parameter in "let a\(index): \(parameter.type)" }
        let declarations = (hasActorKey ? ["let actorKey: Key"] : []) + arguments
        let statements =
            declarations + admission + roomChecks + [decoding]
            + (isOfShard && (keys != nil || kind == .update)
                ? runInShard(invocation, needsActor: needsActor) : ["\(reply) { \(invocation) }"])
        let shorter = shorterForms.map { form in
            condition(of: form).map { "\(form.number) where \($0)" } ?? "\(form.number)"
        }
        // The compiler warns of a `where` after another pattern in the same line.
        let numbers = (["\(number)"] + shorter).joined(separator: ",\n")
        return "case \(numbers):  // \(fullName)\n\(statements.joined(separator: "\n").indented)"
    }

    /// The code that runs the method if its keys are free in this shard, and restricts it to them.
    private func runInShard(_ invocation: String, needsActor: Bool) -> [String] {
        let presence = creates ? ", presence: .created" : needsActor ? ", presence: .required" : ""
        let run =
            hasActorKey
            ? "lockstepActors.run(actorKey, keys, isQuery: \(isQuery)\(presence), in: self)"
            : "lockstepShard.run(keys, in: self)"
        return [
            "let keys = \(namedKeys(among: parameters.indices.map { "a\($0)" }, actorKey: "actorKey"))",
            "guard self.lockstepShard.admits(&call, keys, isQuery: \(isQuery), in: self) else { return }",
            "\(reply) { try self.\(run) { \(invocation) } }",
        ]
    }

    /// The function that runs the method and answers the call.
    private var reply: String { kind == .update ? "call.reply(in: self.actorSystem)" : "call.reply" }

    /// The checks that the group has room for the work that the method may leave.
    private var roomChecks: [String] {
        deferredWork.map { "guard call.admits(.\($0.rawValue), in: self.actorSystem) else { return }" }
    }

    /// The check of the group's level.
    private var admission: [String] {
        guard let since else { return [] }
        let level = "self.actorSystem.context.level"
        return ["guard call.admits(\(fullName.quoted), since: \(since), at: \(level)) else { return }"]
    }

    private var decoding: String {
        let statements =
            (hasActorKey ? ["actorKey = try call.argument()"] : []) + parameters.indices.map(decodingOfArgument) + [
                "try call.endOfArguments()"
            ]
        return """
            \(statements.inBraces(after: "do")) catch {
                call.reject(error)
                return
            }
            """
    }

    private func decodingOfArgument(at place: Int) -> String {
        let read = "a\(place) = try call.argument()"
        let forms = shorterForms.filter { $0.omitted.contains(place) }
        guard !forms.isEmpty, let value = parameters[place].constantDefault else { return read }
        let numbers = forms.map(\.number.description).joined(separator: ", ")
        return "switch call.method {\ncase \(numbers): a\(place) = \(value)\ndefault: \(read)\n}"
    }

    private var invocation: String { invocation(on: "self", with: parameters.indices.map { "a\($0)" }) }

    /// The call of the method itself.
    func invocation(on actor: String, with values: [String]) -> String {
        let effect = canThrow ? "try " : ""
        if isProperty { return "\(effect)\(actor).\(name)" }
        let arguments = zip(parameters, values).map { parameter, value in
            parameter.label.map { "\($0): \(value)" } ?? value
        }
        return "\(effect)\(actor).\(name)(\(arguments.joined(separator: ", ")))"
    }
}
