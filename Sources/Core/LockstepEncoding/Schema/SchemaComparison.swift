extension ActorSchema {
    /// Returns the reason why members with these two schemas cannot be in one group, in words; nil if they can.
    ///
    /// A method or a property that only one of them has is no difference.
    package func difference(from other: ActorSchema, here: String, there: String) -> String? {
        var rules = rules(beside: other)
        rules.refusesRenamedFields = true
        return difference(from: other, here: here, there: there, rules)
            ?? changedDefault(from: other, here: here, there: there) ?? other.changedDefault(
                from: self, here: there, there: here)
            ?? unevenForms(from: other, here: here, there: there)
            ?? other.unevenForms(from: self, here: there, there: here)
    }

    /// Returns the reason why a client with this schema cannot call a member, in words; nil if it can.
    package func difference(asClientOf member: ActorSchema, named name: String) -> String? {
        difference(from: member, here: "the client", there: name, rules(beside: member))
            ?? member.changedDefault(from: self, here: name, there: "the client")
    }

    /// Returns the reason why the stub of a protocol cannot call a method of this actor, in words; nil if it can.
    ///
    /// Both lists have the types of the arguments and, last, of the result.
    package func difference(ofStub types: [Any.Type], from signature: [String], of method: String) -> String? {
        guard types.count == signature.count else { return "\(method) has another number of parameters" }
        let describer = TypeDescriber()
        let names = types.map { describer.describe($0) }
        var stub = ActorSchema(type: type, methods: [], types: describer.shapes)
        stub.caseNames = describer.caseNames
        // A protocol has no level, and may be older than the actor.
        let rules = TypeComparison.Rules(allowsMoreCasesThere: true)
        var comparison = TypeComparison(stub, self, here: "the caller", there: "the members", rules)
        for (index, (name, same)) in zip(names, signature).enumerated() {
            let part = index == names.count - 1 ? "result" : "argument \(index + 1)"
            if let difference = comparison.difference(name, same, of: "\(method) \(part)") { return difference }
        }
        return nil
    }

    /// Returns the reason why this release cannot read the values that another release has stored, in words; nil if it can.
    ///
    /// - Parameter isPredecessor: False if further releases lie between the two, which may have dropped a field on purpose.
    package func difference(fromDisk former: ActorSchema, isPredecessor: Bool = true) -> String? {
        // A member may roll back until the group's level has risen, and no call has had a new case until then.
        let rules = TypeComparison.Rules(
            allowsMoreCasesHere: true, allowsMoreCasesThere: former.level > level, isOneWay: true,
            refusesRenamedFields: isPredecessor)
        return difference(from: former, here: "this release", there: "the disk", rules)
            ?? StateUpgrade.loss(reading: former, by: self)
    }

    private func rules(beside other: ActorSchema) -> TypeComparison.Rules {
        TypeComparison.Rules(allowsMoreCasesHere: level > other.level, allowsMoreCasesThere: other.level > level)
    }

    private func changedDefault(from other: ActorSchema, here: String, there: String) -> String? {
        changedDefaults(since: other).first.map {
            "\($0.name) has other default values on \(here) than on \(there); keep them, and add new parameters last"
        }
    }

    /// Describes a method of which two replicas would write one call, such as a timer, in two forms.
    private func unevenForms(from other: ActorSchema, here: String, there: String) -> String? {
        for method in methods where method.shorterForms != nil {
            let isEven = other.heirs(of: method).allSatisfy { same in
                zip(method.numbers.reversed(), same.numbers.reversed()).allSatisfy { $0 == $1 }
            }
            if isEven { continue }
            return
                "\(method.name) has defaults for other parameters on \(here) than on \(there); keep them, and add new parameters last"
        }
        return nil
    }

    private func difference(from other: ActorSchema, here: String, there: String, _ rules: TypeComparison.Rules)
        -> String?
    {
        guard type == other.type else { return "it is \(type) on \(here), and \(other.type) on \(there)" }
        var types = TypeComparison(self, other, here: here, there: there, rules)
        let others = other.methodsByNumber
        for method in methods.flatMap(\.forms) {
            guard let same = others[method.number] else { continue }
            if let difference = method.difference(from: same, &types) { return difference }
        }
        for (name, type) in properties.sorted(by: { $0.key < $1.key }) {
            guard let same = other.properties[name] else { continue }
            guard let difference = types.difference(type, same, of: "property \(name)") else { continue }
            guard variables != nil, rules.refusesRenamedFields else { return difference }
            // The variables of an actor by key are fields too, but have their own rules, which name the right fix.
            let loss =
                rules.isOneWay
                ? StateUpgrade.loss(reading: other, by: self)
                : StateUpgrade.loss(running: self, on: here, beside: other, on: there)
            return loss ?? difference
        }
        return movedKeys(from: other, here: here, there: there, rules)
    }

    /// Describes a keyed map whose keys can be read, but would belong to other shards in the other release.
    private func movedKeys(from other: ActorSchema, here: String, there: String, _ rules: TypeComparison.Rules)
        -> String?
    {
        var types = TypeComparison(self, other, here: here, there: there, rules)
        for name in (keyedMaps ?? []).flatMap(\.all) {
            guard let key = keyType(ofMap: name), let same = other.keyType(ofMap: name) else { continue }
            let isSameEncoding = types.difference(key, same, of: name) == nil
            let theirs = other.samplePositions(ofMap: name)
            let isPlacedAlike = samplePositions(ofMap: name).allSatisfy { theirs[$0] == nil || theirs[$0] == $1 }
            if isSameEncoding, isPlacedAlike { continue }
            return """
                the keys of property \(name) have other slots on \(here) than on \(there); give the key type the \
                previous encoding and the previous `keyBytes`
                """
        }
        return nil
    }

    private func samplePositions(ofMap name: String) -> [String: UInt64] {
        keyedMaps?.first { $0.all.contains(name) }?.samplePositions ?? [:]
    }

    /// Returns the type of the keys of a property; nil unless the property is a keyed map.
    private func keyType(ofMap name: String) -> String? {
        guard let map = keyedMaps?.first(where: { $0.all.contains(name) }), let type = properties[map.current],
            case .dictionary(let key, _)? = types[type]
        else { return nil }
        return key
    }
}

extension ActorSchema.Method {
    fileprivate func difference(from other: ActorSchema.Method, _ types: inout TypeComparison) -> String? {
        let here = types.here
        let there = types.there
        if names.isDisjoint(with: other.names) {
            return "\(name) on \(here) and \(other.name) on \(there) have the same number; rename one of them"
        }
        if kind != other.kind {
            return "\(name) is \(kind.phrase) on \(here), and \(other.kind.phrase) on \(there)"
        }
        for (index, (type, same)) in zip(signature, other.signature).enumerated() {
            let part = index == signature.count - 1 ? "result" : "argument \(index + 1)"
            if let difference = types.difference(type, same, of: "\(name) \(part)") { return difference }
        }
        guard let failure, let same = other.failure else { return nil }
        return types.difference(failure, same, of: "\(name) error")
    }

    /// The names of the method in all releases.
    private var names: Set<String> { Set([name, oldName ?? name]) }
}

extension ActorSchema.Method.Kind {
    fileprivate var phrase: String {
        switch self {
        case .update: "an update"
        case .query: "a query"
        case .direct: "a direct method"
        }
    }
}
