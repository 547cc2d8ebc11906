import LockstepLog
import LockstepProtocol
import Logging
import Synchronization

extension Incarnation {
    /// Logs an operator's order with its author, and carries it out. For a drain, it only takes this node out of the voters.
    func answer(_ order: AdminCommand, of author: String) async -> AdminCommand.Answer {
        if case .inquire(let inquiry) = order {
            guard let report = await monitor.withLock(\.value)?.answer(inquiry) else {
                return AdminCommand.Answer(refusal: "The node is joining or leaving its cluster. Try again.")
            }
            return AdminCommand.Answer(report: report)
        }
        let view = membership.view
        var metadata: Logger.Metadata = ["order": "\(order)", "author": "\(author)"]
        if order != .listMembers { logger.notice("an operator gives an order", metadata: metadata) }
        do {
            try await carryOut(order)
            return AdminCommand.Answer(
                view, voters: membership.view.voters?.latest.addresses ?? [],
                denied: order == .listDenials ? denialKeeper.denials.subjects : [])
        } catch {
            let reason = (error as? LockstepError)?.message ?? "\(error)"
            metadata["reason"] = "\(reason)"
            logger.notice("an order has failed", metadata: metadata)
            return AdminCommand.Answer(refusal: reason)
        }
    }

    private func carryOut(_ order: AdminCommand) async throws {
        let timeout = AdminCommand.timeout * 4 / 5
        let view = membership.view
        switch order {
        case .forget(let names): try await membership.forget(names)
        case .acceptLoss(let group): try await acceptLoss(in: group)
        case .drain(let isForced):
            if !isForced { try await checkDeparture(of: view.me, handsOver: true) }
            try await membership.removeVoter(view.me.name, by: timeout.deadline)
        case .remove(let name, let isForced): try await remove(name, isForced: isForced)
        case .admit(let name): try await admit(name, by: timeout.deadline)
        case .revoke(let name, let isForced):
            if !isForced { try denialKeeper.checkIsKnown(name) }
            try await denialKeeper.revoke(name, by: timeout.deadline)
        case .listMembers, .listDenials, .inquire: break
        case .keep(let group, let member): try await keepReplica(of: GroupID(group), on: member, within: timeout)
        case .delete(let group): try await deleteExisting(GroupID(group))
        }
    }
}
