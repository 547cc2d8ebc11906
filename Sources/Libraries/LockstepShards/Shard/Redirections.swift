/// The last moments at which a shard has refused, postponed or passed on a task's update. This is replicated state.
///
/// A group knows which messages have run, but the message of a call by key also runs if the shard only redirects the call. So that call is known
/// to have run only if the shard has redirected no call like it since the message could first arrive.
struct Redirections {
    @Wire
    struct Moment: Codable, Sendable {
        var view: UInt64 = 0
        var version: UInt64 = 0
    }

    /// The key for the calls that went straight into the ring, whose callers do not remember their slots.
    private static let direct = -1

    private var last = ReplicatedMap<Int, Moment>()

    /// - Parameter slot: The slot by which the call was routed; nil for a direct call.
    mutating func note(slot: Int?, in context: UpdateContext) {
        // Views begin anew in a new cluster, and a restore lowers versions. The moment must not go back.
        let former = last[slot ?? Self.direct, default: Moment()]
        last[slot ?? Self.direct] = Moment(
            view: max(former.view, context.viewNumber), version: max(former.version, context.version))
    }

    /// Returns true if the shard may have redirected a call whose message has run.
    func mayInclude(_ call: CallID) -> Bool {
        guard let moment = last[call.route?.slot ?? Self.direct] else { return false }
        return switch call.origin {
        case .member(let message): moment.view >= message.view
        case .client(let session, _): moment.version >= session.opened
        case .ticket: true
        }
    }

    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try visitor.visit(collection: &last, named: "lockstep.redirections")
    }
}

extension ShardUpdate {
    /// Returns the outcome of a task's update whose message has run.
    func outcome(of call: CallID) -> CallID.Outcome {
        guard case .ticket(let ticket) = call.origin else {
            return shard.work.redirections.mayInclude(call) ? .unknown : .executed
        }
        return switch shard.outcomes[ticket]?.outcome {
        case .result?, .threw?: .executed
        // A shard may have refused the transaction, or has dropped its outcome.
        case .failed?, .redirected?, nil: .unknown
        }
    }
}
