/// The keys that a call names, for the code that `@Replicated` generates.
@_documentation(visibility: internal)
public struct NamedKeys: Sendable {
    /// The digests of the keys. The usual single key needs no array.
    @usableFromInline var first: UInt64?
    @usableFromInline var others: [UInt64] = []
    /// The error of a key that could not be encoded.
    @usableFromInline var failure: (any Error)?

    /// Creates an empty list.
    @inlinable public init() {}

    /// Creates the list of the keys with some digests.
    init(_ digests: [UInt64]) {
        first = digests.first
        others = Array(digests.dropFirst())
    }

    /// Returns the list with one more key.
    @inlinable
    public consuming func adding(_ key: some ShardKey) -> NamedKeys {
        do {
            let digest = try key.digest
            if first == nil { first = digest } else { others.append(digest) }
        } catch {
            failure = error
        }
        return self
    }

    /// Returns the list with more keys.
    @inlinable
    public consuming func adding(_ keys: some Sequence<some ShardKey>) -> NamedKeys {
        var result = self
        for key in keys { result = result.adding(key) }
        return result
    }

    /// The digests in the order of the parameters.
    var inOrder: [UInt64] { first.map { [$0] + others } ?? [] }

    /// The digests in ascending order, which is also that of their slots.
    var sorted: [UInt64] { inOrder.sorted().withoutRepeats }

    /// The lowest slot, at which a call enters; 0 for a call without keys.
    var firstSlot: Int { Slot.of(digest: others.reduce(first ?? 0, min)) }

    func allSlotsSatisfy(_ condition: (Int) -> Bool) -> Bool {
        guard let first else { return true }
        return condition(Slot.of(digest: first)) && others.allSatisfy { condition(Slot.of(digest: $0)) }
    }

    func check() throws(LockstepError) {
        guard let failure else { return }
        throw LockstepError(
            .encodingFailed, "A key cannot be encoded, so the call did not run: \(failure). Check its `keyBytes`.",
            cause: failure)
    }
}

extension Array where Element: Equatable {
    /// The elements without those that equal the element before them.
    var withoutRepeats: [Element] { reduce(into: []) { if $0.last != $1 { $0.append($1) } } }
}
