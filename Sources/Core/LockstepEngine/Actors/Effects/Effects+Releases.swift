// The pending work of a state that another release has written.
extension Effects {
    /// Throws ``LockstepError/Code/schemaMismatch`` if this release cannot run a pending timer, or call of another group.
    ///
    /// - Parameters:
    ///   - targets: Returns the schemas of the actors that this actor refers to.
    ///   - hosted: Returns the schema of a group that this node hosts already.
    func checkCalls(_ check: CallCheck, targets: () -> [ActorSchema], hosted: (GroupID) -> ActorSchema?) throws {
        for timer in timers.all where !timer.isOfRuntime {
            guard let header = timer.call.withUnsafeBytes({ CallHeader($0) }) else { continue }
            try check.require(header.method, Array(timer.call.dropFirst(CallHeader.size)), of: "a pending timer")
        }
        guard outbox.callCount > 0 else { return }
        let ownMethods = check.schema.methodsByNumber
        let referenced = targets().map { CallCheck($0) } + [check]
        try outbox.forEachTarget { group, calls in
            let targets = hosted(group).map { [CallCheck($0)] } ?? referenced
            for pending in calls {
                let call = pending.call
                let isBetweenShards = pending.isOfRuntime && ownMethods[call.method]?.parameters.innerCalls != nil
                let target = isBetweenShards ? check : targets.first { $0.schema.type == pending.type }
                try target?.require(call.method, call.arguments, of: "a pending call to \"\(group)\"")
            }
        }
    }

    /// Gives the pending effects the values that their cases have gained. They are then equal to the effects of a replica that has run
    /// the same updates in this release.
    ///
    /// - Throws: ``LockstepError/Code/schemaMismatch`` if an effect cannot be decoded even so, unless `check` is nil.
    mutating func completeEffects<Effect: Decodable>(
        of type: Effect.Type, _ check: CallCheck?, schema: () -> ActorSchema
    ) throws {
        var defaults: EffectDefaults?
        try outbox.replaceEffects { effect in
            guard case .failure(let failure) = Result(catching: { try WireReader.value(in: effect) as Effect }) else {
                return nil
            }
            let known = defaults ?? schema().local.effectDefaults
            defaults = known
            do {
                let completed = try known.complete(effect)
                _ = try WireReader.value(in: completed) as Effect
                return completed
            } catch {
                // An effect that its own build cannot decode stays pending, and its attempts are logged.
                guard let check else { return nil }
                throw check.refusal(of: "a pending effect", because: "cannot decode it (\(failure))")
            }
        }
    }
}
