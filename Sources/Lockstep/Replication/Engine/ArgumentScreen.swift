import LockstepProtocol

/// Decodes the arguments of each update before this member receives it, in a view whose replicas run different builds.
///
/// Equal schemas do not show that two `init(from:)` accept the same values. `docs/internals/membership.md` has the rule.
final class ArgumentScreen: Sendable {
    private let group: GroupID
    private let methods: [UInt32: ActorSchema.Method]
    private let poller: Poller
    /// The limit of an error's description, which travels in the catalogue's ring.
    private static let errorBytesMax = 1000

    init(_ group: GroupID, methods: [UInt32: ActorSchema.Method], on poller: Poller) {
        (self.group, self.methods, self.poller) = (group, methods, poller)
    }

    /// Returns false if a message is an update that this replica cannot run, and tells all members so.
    func accepts(_ message: OrderedMulticast.Message, in view: View) -> Bool {
        guard let flaw = flaw(of: message.payload) else { return true }
        let update = RefusedUpdate(
            view: view.number, position: message.position, reason: "The member \"\(view.me.name)\" \(flaw)")
        poller.run { [group] in $0.announce(.undecodable(group: group.name, update)) }
        return false
    }

    private func flaw(of payload: UnsafeRawBufferPointer) -> String? {
        guard let header = CallHeader(payload) else { return nil }
        switch header.kind {
        case .call, .askedUpdate, .forwarded, .clientCall, .timer: break
        case .askedQuery, .answer, .report, .done, .session, .tick: return nil
        }
        guard let method = methods[header.method] else {
            return "has no method \(ActorSchema.text(ofNumber: header.method))"
        }
        if header.kind == .timer, header.arguments(in: payload).isEmpty, !method.parameters.types.isEmpty {
            return "cannot check the arguments of a timer for \"\(method.name)\", which exceed the size of a message"
        }
        do {
            try method.parameters.check(header.arguments(in: payload))
            return nil
        } catch {
            let error = String(decoding: "\(error)".utf8.prefix(Self.errorBytesMax), as: UTF8.self)
            return "cannot decode the arguments of \"\(method.name)\": \(error)"
        }
    }
}
