import LockstepLog
import LockstepProtocol
import Logging

// Records and changes the voters of a cluster of several hosts.
extension Membership {
    /// The time between two requests for other voters. A request ends with its view.
    private static let requestPause = Duration.milliseconds(20)

    /// Records the voters of a view in this node's memory and in its directory, and then tells the machine.
    func record(votersOf view: MembershipView) {
        guard let voters = view.voters else { return }
        let pollers = resources.pollers
        if pollers.retained.voters?.latest.addresses != voters.latest.addresses { warnOfSeeds(unlike: voters) }
        if installed == nil, me.mayVote, !view.votes(me) { warnOfAbsentVoters(in: view) }
        pollers.retained.voters = voters
        let bytes = WireWriter.bytes(ofPlain: voters)
        guard let log = pollers.log, log.store.manifest.voters != bytes || isRecordingVoters else {
            return machine.noteVotersRecorded(in: view.number)
        }
        isRecordingVoters = true
        // An error of the log ends the node, which then records nothing any more.
        guard (try? log.start()) != nil else { return }
        log.write { store in
            if store.manifest.voters != bytes { try store.change { $0.voters = bytes } }
        } then: { [weak self] failure in
            if failure == nil { self?.tell { $0.noteRecorded(voters, in: view.number) } }
        }
    }

    private func noteRecorded(_ voters: Voters, in view: UInt64) {
        if voters == resources.pollers.retained.voters { isRecordingVoters = false }
        machine.noteVotersRecorded(in: view)
    }

    private func warnOfSeeds(unlike voters: Voters) {
        let seeds = configuration.seeds.map(\.description).sorted()
        guard seeds != voters.latest.addresses else { return }
        logger.warning(
            "the voters are no longer this node's seeds; make them the seeds of all nodes",
            metadata: ["voters": "\(listed(voters.latest.addresses))", "seeds": "\(listed(seeds))"])
    }

    private func warnOfAbsentVoters(in view: MembershipView) {
        let present = view.members.compactMap(\.voter?.address)
        let absent = view.voters?.latest.addresses.filter { !present.contains($0) } ?? []
        guard !absent.isEmpty else { return }
        logger.warning(
            "this node has no vote while voters are absent; if it is one of them, spell its `listen` like its seed, or admit it",
            metadata: ["listen": "\(me.voter?.address ?? "")", "absent": "\(listed(absent))"])
    }

    /// Gives a member a vote, and returns when a majority has recorded that.
    func addVoter(_ member: ClusterView.Member, by deadline: Int64) async throws {
        guard let voter = member.voter else {
            throw LockstepError(
                .invalidConfiguration,
                "\"\(member.name)\" is a reader, and cannot vote. Restart it with another role, and admit it again.")
        }
        try await changeVoters(by: deadline) { voters in
            guard !voters.contains(where: { $0.address == voter.address }) else { return voters }
            // A voter that has come back at another address gives up its previous place.
            return voters.filter { $0.name != voter.name } + [voter]
        }
    }

    /// Takes the vote from a node, and returns when a majority has recorded that. It does nothing for a node without a vote.
    ///
    /// - Parameter name: The voter's name, or its address.
    func removeVoter(_ name: String, by deadline: Int64) async throws {
        try await changeVoters(by: deadline) { try self.voters($0, without: name) }
    }

    /// Takes the vote from a member before it leaves, so that several removals at once cannot cost the majority.
    ///
    /// A member that hangs keeps every view from beginning. It keeps its vote until the command repeats its order, unless the
    /// majority needs the member.
    func removeVoter(beforeItLeaves member: ClusterView.Member, by deadline: Int64) async throws {
        guard hasMajority else { return }
        let before = view
        do {
            try await removeVoter(member.name, by: min(deadline, configuration.failureTimeout.deadline))
        } catch let error as LockstepError where error.code == .outcomeUnknown {
            let mayHang = machine.view.number == before.number
            if mayHang, before.surplus(of: before.members.filter { $0 != member }) >= 0 { return }
            try await removeVoter(member.name, by: deadline)
        }
    }

    private func voters(_ voters: [Voter], without name: String) throws(LockstepError) -> [Voter] {
        let rest = voters.filter { !$0.isCalled(name) }
        let present = rest.filter { heardAddresses.contains($0.address) }
        guard 2 * present.count > rest.count else {
            let advice = rest.isEmpty ? "Admit another voter first." : "Start the missing voters, or remove them first."
            throw LockstepError(
                .notExecuted,
                """
                "\(name)" stays a voter: the voters would be \(listed(rest.map(\.label))), and those that run \
                (\(listed(present.map(\.label)))) would be no majority. \(advice)
                """)
        }
        return rest
    }

    private var heardAddresses: Set<String> {
        Set(machine.view.members.filter { !machine.suspects.contains($0.peer) }.compactMap(\.voter?.address))
    }

    /// Asks the members for other voters until `change` leaves the established voters as they are.
    private func changeVoters(by deadline: Int64, _ change: ([Voter]) throws -> [Voter]) async throws {
        while let voters = machine.view.voters {
            if let ending { throw ending }
            // The program sees a view later than the machine does.
            if !voters.isChanging, view.voters?.rosters.map(\.number) == [voters.latest.number] {
                let wanted = try change(voters.latest.voters)
                guard wanted != voters.latest.voters else { return }
                let number = machine.view.number
                machine.noteWanted(wanted, in: number)
                for member in machine.view.members where member != me {
                    rendezvous.mesh.send(.wantedVoters(wanted, view: number), to: member.incarnation)
                }
            }
            guard now() < deadline else {
                throw LockstepError(
                    .outcomeUnknown,
                    "The voters have not changed in time. Check with `lockstep status` that a majority runs, and repeat the command."
                )
            }
            try await sleep(for: Self.requestPause)
        }
    }

    /// Takes voters out without a majority, and leaves the view for a new cluster.
    func forget(_ names: [String], among voters: Voters) throws {
        for name in names {
            guard let voter = voters.all.first(where: { $0.isCalled(name) }) else {
                throw LockstepError(
                    .invalidConfiguration, "No voter is called \"\(name)\": `lockstep status` lists the voters.")
            }
            guard !heardAddresses.contains(voter.address) else {
                throw LockstepError(
                    .invalidConfiguration,
                    "The member \"\(name)\" is still responding: let it leave, or end its process.")
            }
        }
        let rest = voters.all.filter { voter in !names.contains(where: voter.isCalled) }
        guard !machine.hasMajority, !rest.isEmpty, configuration.rejoin == .automatically else {
            throw LockstepError(
                .invalidConfiguration,
                """
                Nothing is forgotten. With a majority, use `lockstep remove`. Without one, give the command to a remaining voter \
                whose `rejoin` is `.automatically`.
                """)
        }
        logger.warning("voters are forgotten", metadata: ["voters": "\(listed(names))"])
        resources.pollers.retained.voters = voters.proposing(rest).established()
        depart(because: .givesWay(to: rest.map(\.label)))
    }
}

extension Voter {
    func isCalled(_ text: String) -> Bool { name == text || address == text }
}

extension NodeLog {
    /// The voters that the data directory has recorded.
    func recordedVoters() throws(LockstepError) -> Voters? {
        guard let bytes = store.manifest.voters else { return nil }
        // The manifest has a checksum, so only a directory that another program has written gets here.
        guard let voters: Voters = try? WireReader.value(in: bytes), voters.isValid else {
            throw LockstepError(
                .incompatible, "The voters in \"\(store.disk.path)\" cannot be read. Replace the data directory.")
        }
        return voters
    }
}
