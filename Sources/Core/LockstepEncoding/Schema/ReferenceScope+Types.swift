import Synchronization

extension ReferenceScope {
    private static let typesWithReferences = Mutex<[ObjectIdentifier: Bool]>([:])

    /// Returns true if a result or a change of the running replica may have references.
    ///
    /// Only the replicas whose schema has references run in a scope, so other actors never look a type up.
    @inline(__always)
    package static func mayHaveReferences<Value>(_ type: Value.Type) -> Bool {
        !_isPOD(type) && current != nil && hasReferences(type)
    }

    /// Returns a change, or a result for a condition, in which no reference is the running replica itself.
    package static func handingOut<Value>(_ value: Value) -> Value {
        guard mayHaveReferences(Value.self) else { return value }
        // The callers cannot throw. A type that cannot decode its own encoding reaches local readers as it is, like any other value.
        return (try? withoutReplicas(value)) ?? value
    }

    private static func hasReferences(_ type: Any.Type) -> Bool {
        if let known = typesWithReferences.withLock({ $0[ObjectIdentifier(type)] }) { return known }
        let describer = TypeDescriber()
        _ = describer.describe(type)
        let result = !describer.references.isEmpty || !describer.partialTypes.isEmpty
        typesWithReferences.withLock { $0[ObjectIdentifier(type)] = result }
        return result
    }
}
