import LockstepFabric
import LockstepProtocol

// A process's handling of view changes.
extension ClusterProcess {
    func perform(_ effect: MembershipEffect) throws {
        switch effect {
        case .push(let ranges, let peers):
            let channels = peers.compactMap { world.channel(self, at: $0.index) }
            for range in ranges { push(range, over: channels) }
        case .wedge(let view):
            note("wedges view \(view)")
            isFormed = false
            engine.wedge(view)
            beginFailure()
        case .install(let installation):
            try install(installation)
        case .formed(let view):
            note("sees that all members have installed view \(view)")
            isFormed = true
        case .excluded(let exclusion):
            note("is out: \(exclusion)")
            isFormed = false
            engine.end(exclusion)
            if let view { try history.note(exclusion, of: record, in: view.number) }
            world.noteExclusion(of: self)
        case .majority(let serves):
            note(serves ? "hears a majority again" : "has lost the majority, and stops")
            self.serves = serves
            engine.program.note(hasMajority: serves)
            if serves { servesSince = world.clock.now } else { engine.noteNoMajority() }
        case .awaits(let holders):
            note("waits for the state that \(holders.map(\.index)) have")
        case .suspects(let suspects):
            note("suspects \(suspects.map(\.index))")
        }
    }

    private func install(_ installation: Installation) throws {
        let view = installation.view
        note("installs view \(view.number) of \(view.names), trims \(installation.decision.trims.map(\.position))")
        try history.note(installation, by: name)
        try world.checkInstallation?(installation)
        for member in view.members { world.process(member).engine.noteHoldings(in: view.number) }
        isFormed = false
        record(votersOf: view)
        engine.install(installation)
    }
}
