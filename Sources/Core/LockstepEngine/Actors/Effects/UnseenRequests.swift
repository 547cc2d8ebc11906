/// The methods that have added work beyond ``DeferredWork/limitOfUnseenRequests``.
///
/// The macro cannot see a request in an extension. The group keeps such a request, because its method has already changed the state.
/// The group then remembers the method here, and refuses its later calls before they run.
struct UnseenRequests {
    /// A method, and a kind of work that it has added.
    struct Request: Codable, Sendable, Equatable {
        let method: UInt32
        let work: DeferredWork
    }

    private static let name = "lockstep.unseenRequests"

    /// In the order in which the updates have shown them.
    private(set) var all: [Request] = []

    init() {}

    mutating func note(_ request: Request) {
        if !all.contains(request) { all.append(request) }
    }

    // MARK: - As state of the replica

    func hash(into hasher: inout StateHasher) { if !all.isEmpty { hasher.combine(all, named: Self.name) } }

    func write(to writer: inout StateWriter) { if !all.isEmpty { writer.write(all, named: Self.name) } }

    init(from reader: StateReader) throws { all = try reader.read(Self.name, or: []) }
}
