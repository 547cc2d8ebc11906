/// The methods of a group that not every replica can run, or that this node refuses.
struct UnavailableMethods: Sendable {
    /// The name of the outbox among the properties of a state.
    static let outboxName = "lockstep.outbox"

    /// The name of each method that some members lack, with those members.
    private var missing: [UInt32: (name: String, members: [String])] = [:]
    /// The enum cases that the releases of lower levels lack, each with one member of that release.
    private var unknownCases: [(member: String, cases: UnknownCases)] = []
    /// The methods of which a replica has refused a timer, with the refusal.
    var refusedTimers: [UInt32: LockstepError] = [:]
    /// The properties that the members' releases encode differently, so that their hashes prove nothing.
    private(set) var incomparableProperties: Set<String> = []
    var admission = Admission()

    /// Compares the schemas of all members.
    init(_ schemas: [(member: String, schema: ActorSchema)] = []) {
        guard schemas.contains(where: { $0.schema != schemas[0].schema }) else { return }
        // An effect has other bytes in a release that has added a value to its case.
        incomparableProperties = [Self.outboxName]
        let level = schemas.map(\.schema.level).reduce(.max, min)
        if Set(schemas.map { $0.schema.variables?.names(at: level) }).count > 1 {
            incomparableProperties.formUnion(schemas.flatMap { $0.schema.keyedMaps ?? [] }.map(\.current))
        }
        let forms = schemas.flatMap(\.schema.methods).flatMap(\.forms)
        let names = Dictionary(forms.map { ($0.number, $0.name) }) { first, _ in first }
        for (member, schema) in schemas {
            let own = Set(schema.methods.flatMap(\.numbers))
            for (number, name) in names where !own.contains(number) {
                missing[number, default: (name, [])].members.append(member)
            }
        }
        var seen: Set<ActorSchema> = []
        let releases = schemas.filter { seen.insert($0.schema).inserted }
        for older in releases {
            for newer in releases where newer.schema.level > older.schema.level {
                if let cases = UnknownCases(to: older.schema, from: newer.schema) {
                    unknownCases.append((older.member, cases))
                }
            }
        }
    }

    /// Takes the missing methods and cases of another view, and keeps the refusals.
    mutating func enter(_ next: UnavailableMethods) {
        missing = next.missing
        incomparableProperties = next.incomparableProperties
        unknownCases = next.unknownCases
    }

    var isEmpty: Bool { missing.isEmpty && unknownCases.isEmpty && refusedTimers.isEmpty && admission.isOpen }

    /// Throws if a message calls one of these methods.
    func check(_ message: UnsafeRawBufferPointer) throws(LockstepError) {
        guard !isEmpty, let header = CallHeader(message), header.kind != .answer else { return }
        if header.kind == .timer, let refusal = refusedTimers[header.method] { throw refusal }
        try header.forEachCall(in: message) { method, arguments throws(LockstepError) in
            try admission.check(header, calling: method)
            try check(method)
            // A long call is checked whole, before it is divided.
            let isWhole = header.kind != .part && header.kind != .readPart && header.kind != .descriptor
            if isWhole { try checkCases(in: arguments, of: method) }
        }
    }

    private func checkCases(in arguments: UnsafeRawBufferPointer, of method: UInt32) throws(LockstepError) {
        for (member, cases) in unknownCases {
            guard let unknown = cases.first(in: arguments, of: method) else { continue }
            throw LockstepError(
                .methodUnavailable,
                """
                "\(unknown.method)" cannot be called with \(unknown.words) yet, and did not run: \(member) runs a release \
                without that case. Bring all members to one release.
                """)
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
