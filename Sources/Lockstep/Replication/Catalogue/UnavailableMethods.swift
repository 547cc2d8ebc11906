/// The methods of a group that not every replica can run, or that this node refuses.
struct UnavailableMethods: Sendable {
    /// The name of each method that some members lack, with those members.
    private var missing: [UInt32: (name: String, members: [String])] = [:]
    /// The methods of which a replica has refused a timer, with the refusal.
    var refusedTimers: [UInt32: LockstepError] = [:]
    var admission = Admission()

    /// Compares the schemas of all members.
    init(_ schemas: [(member: String, schema: ActorSchema)] = []) {
        let names = Dictionary(schemas.flatMap(\.schema.methods).map { ($0.number, $0.name) }) { first, _ in first }
        for (member, schema) in schemas {
            let own = Set(schema.methods.map(\.number))
            for (number, name) in names where !own.contains(number) {
                missing[number, default: (name, [])].members.append(member)
            }
        }
    }

    /// Takes the missing methods of another view, and keeps the refusals.
    mutating func enter(_ next: UnavailableMethods) { missing = next.missing }

    var isEmpty: Bool { missing.isEmpty && refusedTimers.isEmpty && admission.isOpen }

    /// Throws if a message calls one of these methods.
    func check(_ message: UnsafeRawBufferPointer) throws(LockstepError) {
        guard !isEmpty, let header = CallHeader(message), header.kind != .answer else { return }
        if header.kind == .timer, let refusal = refusedTimers[header.method] { throw refusal }
        try header.forEachCall(in: message) { method, _ throws(LockstepError) in
            try admission.check(header, calling: method)
            try check(method)
        }
    }

    /// Throws if some member lacks a method.
    func check(_ method: UInt32) throws(LockstepError) {
        guard let (name, members) = missing[method] else { return }
        throw LockstepError(
            .methodUnavailable,
            """
            "\(name)" cannot be called yet, and did not run: \(members.joined(separator: ", ")) runs a release without \
            it. Bring all members to one release.
            """
        )
    }
}
