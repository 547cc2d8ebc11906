/// The step that follows a message from the registrar.
private enum NextStep {
    case goOn
    /// The registrar broke the rules: another one has to be found.
    case startOver
    case joined(Rendezvous.Outcome)
}

extension RendezvousClient {
    /// Follows the registrar's messages, and returns the outcome; nil if the connection ended before there was one.
    func converse(over link: Link) throws -> Rendezvous.Outcome? {
        while case .message(let message, let copy) = try next(from: link) {
            switch try follow(message, copy) {
            case .goOn: continue
            case .startOver: return nil
            case .joined(let outcome): return outcome
            }
        }
        return nil
    }

    private func follow(_ message: RendezvousMessage, _ copy: Descriptor?) throws -> NextStep {
        switch message {
        case .waiting(let present, let expected, let missing):
            report(JoinProgress(present: present, expected: expected, missing: missing))
            return .goOn
        case .propose(let attempt, let rank, let members):
            return take(Proposal(attempt: attempt, rank: rank, members: members), copy) ? .goOn : .startOver
        case .abandon(let attempt, _):
            if proposal?.attempt == attempt { withdraw() }
            return .goOn
        case .install(let attempt):
            guard let proposal, proposal.isReady, proposal.attempt == attempt else { return .startOver }
            return .joined(try found(rank: proposal.rank, proposal.members))
        case .formed(let view, let members):
            return try meet(members, of: view, copy).map { .joined($0) } ?? .startOver
        case .reject(let code, let sentence):
            throw RendezvousError(code, sentence)
        default:
            return .startOver
        }
    }

    func report(_ next: JoinProgress) {
        guard next != progress else { return }
        progress = next
        waiting(next)
    }
}

// MARK: - The first view

extension RendezvousClient {
    /// Accepts a proposal and connects to its members; false if the proposal is invalid.
    private func take(_ offer: Proposal, _ copy: Descriptor?) -> Bool {
        let mine = offer.members[offer.rank]
        guard proposal == nil, offer.members.count <= request.expected, mine.name == request.name,
            mine.incarnation == request.incarnation, address.hold(copy)
        else { return false }
        report(JoinProgress(present: offer.members.map(\.name), expected: request.expected, missing: []))
        control.forgetFailures()
        proposal = offer
        // The others call this node.
        offer.members[..<offer.rank].forEach(mesh.connect)
        return true
    }

    /// Tells the registrar when this node is connected to all others. Returns false if the registrar is gone.
    func sayIfReady(over link: Link) throws -> Bool {
        guard let proposal, !proposal.isReady else { return true }
        if case .unmappable(let error)? = control.failures.values.first(where: \.isUnmappable) {
            _ = link.send(.failed(attempt: proposal.attempt, sentence: "\(error)".cutToSentence))
            throw RendezvousError.mappingFailed(error)
        }
        let others = Set(proposal.members.map(\.id)).subtracting([request.incarnation])
        guard others.isSubset(of: control.connected) else {
            for node in proposal.members[..<proposal.rank] where control.takeUnreachable(node.id) {
                mesh.connectAgain(to: node)
            }
            return true
        }
        self.proposal?.isReady = true
        return link.send(.ready(attempt: proposal.attempt))
    }

    private func found(rank: Int, _ members: [MeshNode]) throws -> Rendezvous.Outcome {
        try address.answer(with: RunningCluster(view: 1, members: members))
        return .founded(rank: rank, members: members)
    }
}

// MARK: - A cluster that runs

extension RendezvousClient {
    /// Connects to the members of a cluster; nil if none of them can be reached.
    private func meet(
        _ members: [MeshNode], of view: UInt64, _ copy: Descriptor?
    ) throws -> Rendezvous.Outcome? {
        proposal = nil
        guard address.hold(copy) else { return nil }
        let isReached = try connect(to: members) { _ in false }
        // The first view was installed while this node lost its registrar: the node is a member of that view.
        if view == 1, let rank = members.firstIndex(where: { $0.id == request.incarnation }) {
            return try found(rank: rank, members)
        }
        return isReached ? .candidate(view: view, members: members) : nil
    }

    /// Connects to the members of a cluster, and waits until each call has ended or `isDone` holds.
    ///
    /// - Parameter isDone: Receives whether some member is connected.
    /// - Returns: False if no member is connected.
    func connect(to members: [MeshNode], until isDone: (Bool) -> Bool) throws -> Bool {
        let others = members.filter { $0.id != request.incarnation }
        let ids = Set(others.map(\.id))
        var isReached: Bool { !ids.isDisjoint(with: control.connected) }
        control.forgetFailures()
        others.forEach(mesh.connect)
        while !ids.isSubset(of: control.connected.union(control.failures.keys)), !isDone(isReached) {
            try checkOrders()
            wait(for: nil, until: request.deadline)
        }
        try checkMappings()
        guard !isReached else { return true }
        if let sentence = control.refusals.first { throw RendezvousError.rejected(sentence) }
        return false
    }

    /// Throws if the memory of another node cannot be mapped.
    func checkMappings() throws {
        for case .unmappable(let error) in control.failures.values { throw RendezvousError.mappingFailed(error) }
    }
}

extension MeshFailure {
    fileprivate var isUnmappable: Bool {
        if case .unmappable = self { true } else { false }
    }
}
