import LockstepLog
import LockstepProtocol

extension Incarnation {
    /// Tells another member to leave at once, or retires a voter that has ended, and keeps it out, for `lockstep remove`.
    func remove(_ name: String, isForced: Bool) async throws {
        let view = membership.view
        let denial = try denialKeeper.change(.node(name), isDenied: true)
        let deadline = (AdminCommand.timeout * 3 / 4).deadline
        guard let member = view.members.first(where: { $0.name == name && $0.rank != view.rank }) else {
            let isVoter = view.voters?.all.contains { $0.isCalled(name) } == true
            let isRepeated = denialKeeper.denials.denies(.node(name))
            let isKnown = try await isForced || isVoter || isRepeated ? true : hasVoter(name)
            if name != view.me.name, isKnown {
                try await membership.removeVoter(name, by: deadline)
                // A slow disk must not leave the node denied and still a voter.
                async let settled = denialKeeper.settle(denial, by: deadline)
                try await retire(name)
                _ = try await settled
                return
            }
            throw LockstepError(
                .invalidConfiguration,
                "No other member of view \(view.number) is called \"\(name)\": `lockstep members` lists them, and `lockstep status` the voters. To keep another node out, add --force."
            )
        }
        if !isForced, await membership.hasMajority { try await checkDeparture(of: member, handsOver: false) }
        try await membership.removeVoter(beforeItLeaves: member, by: deadline)
        try await membership.remove(member)
        // Not awaited: a member that hangs holds up the catalogue until it has left. The command repeats its order then.
        registry.pollers.first.run { loop in
            loop.announce(.denial(.merge(denial)))
            loop.announce(.retired(node: name))
        }
    }

    /// Lets a removed node join again, or makes a member a voter, for `lockstep admit`.
    func admit(_ name: String, by deadline: Int64) async throws {
        let view = membership.view
        guard denialKeeper.denials.denies(.node(name)) else {
            if view.voters != nil, let member = view.members.first(where: { $0.name == name }) {
                return try await membership.addVoter(member, by: deadline)
            }
            let advice = view.voters == nil ? "" : " It is no member either: to give a node a vote, start it first."
            throw LockstepError(
                .invalidConfiguration,
                "\"\(name)\" is not kept out. `lockstep credentials denied` lists the removed nodes.\(advice)")
        }
        try await denialKeeper.settle(denialKeeper.change(.node(name), isDenied: false), by: deadline)
    }

    /// Takes a node out of the voters of all durable groups. A node that merely ends stays a voter.
    func retire(_ name: String) async throws {
        try await registry.send(.retired(node: name), by: (AdminCommand.timeout / 2).deadline)
    }

    private func hasVoter(_ name: String) async throws -> Bool {
        let answer = try await within(AdminCommand.timeout / 4) { [registry] () -> Bool in
            try await registry.on(registry.pollers.first) { $0.catalogue.state.hasVoter(name) }
        }
        guard let answer else {
            throw LockstepError(
                .noAnswer, "\"\(membership.view.me.name)\" is too busy to look up the voters. Try again.")
        }
        return answer
    }

    /// Throws if a group would lose its state or be suspended without a member.
    func checkDeparture(of member: ClusterView.Member, handsOver: Bool) async throws {
        let harms = try await within(AdminCommand.timeout / 2) { [registry] () -> [String] in
            try await registry.on(registry.pollers.first) { loop in
                loop.catalogue.state.harms(without: member, in: loop.view, handsOver: handsOver)
            }
        }
        guard let harms else {
            throw LockstepError(
                .noAnswer,
                "\"\(membership.view.me.name)\" is too busy to check the groups. Try again, or add --force.")
        }
        guard let first = harms.first else { return }
        let more = harms.count > 1 ? " (\(harms.count) groups need it)" : ""
        throw LockstepError(.notExecuted, "\"\(member.name)\" stays\(more): \(first), or add --force.")
    }
}
