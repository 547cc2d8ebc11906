import LockstepProtocol
import Logging

/// The groups of a cluster as the catalogue of this node had them at some moment.
package struct CatalogueCopy: Sendable {
    package let state: CatalogueState
    /// False until this node has the catalogue, which a late joiner receives from another member.
    package let isWhole: Bool

    init() {
        state = CatalogueState()
        isWhole = false
    }

    init(_ catalogue: Catalogue) {
        state = catalogue.state
        isWhole = catalogue.isWhole
    }
}

/// The groups of a cluster, as a group itself: the first of every view, at a place that all members know.
///
/// Its state is a ``CatalogueState``. Its updates are totally ordered, so all members agree on which member was first,
/// and from when on a group is active.
package final class Catalogue: Replica, StatefulReplica, ReplicaState {
    private(set) var view: ClusterView
    private(set) var state: CatalogueState
    private var updates: UInt64 = 0
    /// False on a node that has just joined, until another member has sent it the catalogue.
    var isWhole: Bool
    /// The groups that updates have changed since ``takeChangedGroups()``; nil if any group may have changed.
    private var changedGroups: Set<GroupID>?
    private let poller: Poller
    private let logger: Logger

    package init(view: ClusterView, isWhole: Bool, poller: Poller, logger: Logger) {
        self.view = view
        self.isWhole = isWhole
        self.poller = poller
        self.logger = logger
        state = CatalogueState()
    }

    /// The catalogue's own group: the first that every node takes from its region.
    static func layout(of view: ClusterView) -> GroupLayout {
        GroupLayout(
            view: view.number,
            members: view.members.map { member in
                .init(
                    peer: member.peer, row: GroupPlace.catalogue.row(in: view.number),
                    ring: GroupPlace.catalogue.ring(in: view.number)
                )
            },
            me: view.rank
        )
    }

    /// Begins the next view, after all messages of the previous one were delivered.
    package func enter(_ view: ClusterView, _ replicas: [ClusterView.Member], at level: Int) {
        self.view = view
        let waiting = state.inheritingGroups
        state.enter(view)
        for group in waiting { logLoss(of: group) }
        changedGroups = nil
    }

    package func begin(_ view: ClusterView, _ part: GroupPart) { enter(view, part.members, at: part.level) }

    func takeChangedGroups() -> Set<GroupID>? { exchange(&changedGroups, with: []) }

    package func takeSnapshot(_ body: @escaping @Sendable (Result<ReplicaSnapshot, any Error>) -> Void) {
        var writer = StateWriter()
        writer.write(state, named: "groups")
        body(.success(ReplicaSnapshot(updates: updates, executed: [], state: .captured(writer.finish()))))
    }

    /// Restores the catalogue, reading the snapshot on another thread because parts of it may not have arrived yet.
    package func restore(
        from snapshot: ReplicaSnapshot, then done: @escaping @Sendable (Result<Void, any Error>) -> Void
    ) {
        // The catalogue is touched on the poller only.
        nonisolated(unsafe) let catalogue = self
        let poller = poller
        BlockingThread.run(named: "lockstep-state") {
            let result = Result { try Self.read(snapshot) }
            poller.run { _ in done(result.map { catalogue.take($0, with: snapshot) }) }
        }
    }

    private static func read(_ snapshot: ReplicaSnapshot) throws -> CatalogueState {
        defer { snapshot.finish() }
        return try snapshot.makeReader().read("groups", or: CatalogueState())
    }

    private func take(_ state: CatalogueState, with snapshot: ReplicaSnapshot) {
        self.state = state
        changedGroups = nil
        updates = snapshot.updates
    }

    // MARK: - Replica

    package var figures: ReplicaFigures { ReplicaFigures(updates: updates, calls: updates) }

    package func inspect(_ body: @escaping @Sendable ((any ReplicaState)?) -> Void) { body(self) }

    // No update of the catalogue runs a user's code.
    package func deliverShort(
        from core: inout OrderedMulticast, own: inout OwnMessages
    ) throws(ProtocolError) -> (hasDelivered: Bool, isMoreLeft: Bool) { (try deliver(from: &core, own: &own), false) }

    package func deliver(from core: inout OrderedMulticast, own: inout OwnMessages) throws(ProtocolError) -> Bool {
        var hasDelivered = false
        while let message = try core.next() {
            hasDelivered = true
            var pending: PendingReply?
            if case .reply(let reply) = own.take(message) { pending = reply }
            // An empty message is an ordered read.
            guard !message.payload.isEmpty else {
                pending?.succeed(())
                continue
            }
            updates += 1
            update(message, pending)
        }
        return hasDelivered
    }

    /// Returns the groups as they are after messages that are not delivered yet.
    func state(after messages: ((OrderedMulticast.Message) -> Void) -> Void) -> CatalogueState {
        let silent = Logger(label: "lockstep") { _ in SwiftLogNoOpLogHandler() }
        let copy = Catalogue(view: view, isWhole: isWhole, poller: poller, logger: silent)
        copy.state = state
        messages { if !$0.payload.isEmpty { copy.update($0, nil) } }
        return copy.state
    }

    package func execute(_ message: KeptMessage) {
        guard !message.payload.isEmpty else { return }
        updates += 1
        message.withMessage { update($0, nil) }
    }

    private func update(_ message: OrderedMulticast.Message, _ pending: PendingReply?) {
        let sender = view.members[message.sender]
        do {
            let update = try CatalogueUpdate(message.payload)
            if let group = update.group { changedGroups?.insert(GroupID(group)) } else { changedGroups = nil }
            switch update {
            case .host(let registration):
                let group = GroupID(registration.group)
                let hadLoss = state.stateLoss(of: group) != nil
                let outcome = state.host(registration, on: sender, in: view)
                if !hadLoss { logLoss(of: group) }
                if case .differs(let difference) = outcome {
                    note("cannot host", registration.group, sender, difference)
                }
                pending?.succeed(outcome)
            case .restored(let group):
                state.noteRestored(group, on: sender, in: view)
                pending?.succeed(())
            case .unrestored(let group, let number):
                if number == view.number { state.noteUnrestored(group, on: sender) }
                pending?.succeed(())
            case .ended(let node):
                state.noteEnd(of: node)
                pending?.succeed(())
            case .placed(let group, let question, let answer):
                state.note(answer, for: group, to: question, on: sender, in: view)
                pending?.succeed(())
            case .undecodable(let group, let update):
                if update.view == view.number { state.note(update, in: group) }
                note("refuses an update of", group, sender, update.reason)
                pending?.succeed(())
            case .denial(let update):
                state.note(update, on: sender, in: view)
                pending?.succeed(())
            case .deletion(let update):
                state.note(update, on: sender, in: view)
                pending?.succeed(())
            case .balance:
                state.balance(in: view)
                pending?.succeed(())
            case .overdue(let number):
                if number == view.number { state.noteOverdue(view) }
                pending?.succeed(())
            case .drained(let group, let move):
                state.noteDrained(group, move: move)
                pending?.succeed(())
            case .audit(let group, let update):
                let refusal = state.noteAudit(update, in: group, on: sender, in: view)
                if let refusal {
                    pending?.fail(
                        LockstepError(.invalidConfiguration, "No replica of \"\(group)\" was chosen: \(refusal)."))
                } else {
                    pending?.succeed(view.number)
                }
            case .complete:
                state.noteComplete(sender)
                pending?.succeed(())
            case .durable(let group, let update):
                state.note(update, in: group, on: sender, in: view)
                pending?.succeed(())
            case .leaving:
                state.noteLeaving(sender)
                pending?.succeed(())
            case .forgotten(let group):
                if state.noteForgotten(GroupID(group), by: sender) { logLoss(of: GroupID(group)) }
                pending?.succeed(())
            case .retired(let name):
                state.retire(name)
                pending?.succeed(())
            case .refused(let group, let reason):
                state.noteRefused(group, on: sender)
                note("cannot take the state of", group, sender, reason)
                pending?.succeed(())
            }
        } catch {
            pending?.fail(
                LockstepError(.decodingFailed, "A message about a group cannot be read: \(error)", cause: error)
            )
        }
    }

    private func logLoss(of group: GroupID) {
        guard let loss = state.stateLoss(of: group) else { return }
        logger.error(
            "a group in memory may have lost acknowledged updates",
            metadata: ["group": "\(group)", "reason": "\(loss)"])
    }

    /// Logs, on every member, that a member cannot serve a group.
    private func note(_ what: String, _ group: String, _ member: ClusterView.Member, _ reason: String) {
        logger.warning(
            "a member \(what) a group",
            metadata: ["member": "\(member.name)", "group": "\(group)", "reason": "\(reason)"])
    }
}
