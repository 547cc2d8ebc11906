import LockstepProtocol
import Synchronization

/// Decodes the arguments of each update before this member receives it, in a view whose replicas run different builds.
///
/// Equal schemas do not show that two `init(from:)` accept the same values. `docs/internals/membership.md` has the rule.
final class ArgumentScreen: Sendable {
    private let group: GroupID
    private let schema: ActorSchema
    private let methods: [UInt32: ActorSchema.Method]
    private let poller: Poller
    /// The parts that this member has screened, and the replicas of the present view with the check of their calls.
    private let state = Mutex((parts: PartialMessages(), replicas: [ClusterView.Member](), check: CallCheck?.none))
    /// The limit of an error's description, which travels in the catalogue's ring.
    private static let errorBytesMax = 1000

    init(_ group: GroupID, _ schema: ActorSchema, on poller: Poller) {
        self.group = group
        self.schema = schema
        self.poller = poller
        methods = schema.methodsByNumber
    }

    /// The check of the work that the other replicas have accepted; nil while all replicas run one build.
    var callCheck: CallCheck? { state.withLock { $0.check } }

    /// Begins a view. The parts of long messages are kept as long as the builds differ.
    func enter(_ part: GroupPart) {
        state.withLock { state in
            state.replicas = part.members
            state.check = part.mixesBuilds ? CallCheck(schema, after: part.schemas) : nil
            state.parts.keep(from: part.mixesBuilds ? part.members : [])
        }
    }

    /// Returns false if a message is an update that this replica cannot run, and tells all members so.
    func accepts(_ message: OrderedMulticast.Message, in view: ClusterView) -> Bool {
        guard let problem = problem(of: message.payload, from: message.sender) else { return true }
        let update = RefusedUpdate(
            view: view.number, position: message.position, reason: "The member \"\(view.me.name)\" \(problem)")
        poller.run { [group] in $0.announce(.undecodable(group: group.name, update)) }
        return false
    }

    private func problem(ofPart payload: UnsafeRawBufferPointer, from place: Int, calling method: ActorSchema.Method?)
        -> String?
    {
        let isPlain = method?.parameters.arePlain == true && method?.parameters.innerCalls == nil
        guard let part = MessagePart(payload), !isPlain else { return nil }
        let whole = state.withLock { $0.parts.add(part, from: $0.replicas[place].incarnation) }
        guard part.isLast, part.size > 0 else { return nil }
        guard let whole else { return "cannot check a long call whose first parts came before the builds differed" }
        return withExtendedLifetime(whole) { problem(of: whole.filled, from: place) }
    }

    private func problem(of payload: UnsafeRawBufferPointer, from place: Int) -> String? {
        guard let header = CallHeader(payload) else { return nil }
        switch header.kind {
        case .call, .askedUpdate, .forwarded, .clientCall, .timer: break
        case .part: return problem(ofPart: payload, from: place, calling: methods[header.method])
        case .askedQuery, .answer, .report, .done, .session, .tick, .search, .readPart, .descriptor, .comparison:
            return nil
        }
        return header.firstProblem(in: payload) { problem(ofCalling: $0, with: $1, isTimer: header.kind == .timer) }
    }

    private func problem(ofCalling number: UInt32, with arguments: UnsafeRawBufferPointer, isTimer: Bool) -> String? {
        guard let method = methods[number] else { return "has no method \(ActorSchema.text(ofNumber: number))" }
        if isTimer, arguments.isEmpty, !method.parameters.types.isEmpty {
            return "cannot check the arguments of a timer for \"\(method.name)\", which exceed the size of a message"
        }
        do {
            try method.parameters.check(arguments)
            let problem = try callCheck?.problem(ofCallsInside: arguments, of: method)
            return problem.map { String(decoding: $0.utf8.prefix(Self.errorBytesMax), as: UTF8.self) }
        } catch {
            let error = String(decoding: "\(error)".utf8.prefix(Self.errorBytesMax), as: UTF8.self)
            return "cannot decode the arguments of \"\(method.name)\": \(error)"
        }
    }
}
