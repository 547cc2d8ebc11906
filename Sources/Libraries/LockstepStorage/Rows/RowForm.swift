import Lockstep
import Synchronization

/// The types with which a release writes the rows of a map. Rows stay as they were written, so a release must read all earlier forms.
struct RowForm: Codable, Sendable, Equatable {
    /// The forms by the type of their map. Describing a type runs its `init(from:)`.
    private static let known = Mutex<[ObjectIdentifier: RowForm]>([:])

    private let key: String
    /// A schema whose only property has the type of the values.
    private let value: ActorSchema
    /// A text that differs between forms.
    let fingerprint: String

    static func of<Map: RowsOwner>(_ type: Map.Type) -> RowForm {
        if let form = known.withLock({ $0[ObjectIdentifier(type)] }) { return form }
        let describer = TypeDescriber()
        let name = describer.describe(Map.Value.self)
        var value = ActorSchema(type: "StoredMap", methods: [], properties: ["value": name], types: describer.shapes)
        value.caseNames = describer.caseNames
        let hash = StateHasher.digest { try $0.write(value) }
        let form = RowForm(key: Map.keyForm, value: value, fingerprint: String(hash, radix: 16))
        known.withLock { $0[ObjectIdentifier(type)] = form }
        return form
    }

    /// Throws unless a release with this form can read rows of another form.
    func checkReads(_ former: RowForm, isPredecessor: Bool) throws {
        let difference =
            key == former.key
            ? value.difference(fromDisk: former.value, isPredecessor: isPredecessor)
            : "the key is \(key) in this release, and \(former.key) on the disk"
        guard let difference else { return }
        throw LockstepError(
            .schemaMismatch,
            "A stored map has rows of an earlier release that this release cannot read: \(difference). Keep the former types, and move the entries to a second map."
        )
    }
}
