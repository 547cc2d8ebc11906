// A party first wishes for a view, which binds it to nothing, and enters the view when a quorum wishes so. So no party leaves a view alone
// (Bravo, Chockler and Gotsman, *Making Byzantine Consensus Live*, 2020).
extension Agreement {
    /// True if a tick may lead to a wish for another leader.
    package func needsTicks(_ seat: Seat) -> Bool {
        wish(of: seat.place) <= view && (!pending.isEmpty || !isActive || shunsLeader(seat))
    }

    /// With more than f convictions, shunning every convicted leader might leave no leader.
    private func shunsLeader(_ seat: Seat) -> Bool {
        evidence[seat.rules.leader(of: view)] != nil && evidence.count <= seat.rules.tolerance
    }

    func wish(of party: Int) -> UInt64 { ballots[.wish, of: party, at: 0]?.statement.view ?? 0 }

    mutating func tick(_ seat: Seat) {
        guard needsTicks(seat), seat.rules.flaw != .viewChange else { return }
        let patience = seat.rules.patience << Int(min(view - fruitfulView, 8))
        waited += 1
        // A client may have sent its request to this party alone. One request is enough to let the others watch the leader too.
        if waited == seat.rules.patience / 2 {
            var missing = awaited
            for request in proposals[executed + 1]?.batch ?? [] where request.number >= missing[request.client] ?? 0 {
                missing[request.client] = nil
            }
            for (index, request) in pending.filter({ missing[$0.client] != nil }).enumerated() {
                seat.send(.request(request), to: index == 0 ? nil : seat.rules.leader(of: view))
            }
        }
        if waited >= patience || shunsLeader(seat) {
            cast(Statement(.wish, view: view + 1), seat)
        }
    }

    /// Joins a wish that an honest party has, and enters the view that a quorum wishes for.
    mutating func followWishes(_ seat: Seat) -> Bool {
        let wishes = seat.rules.keys.indices.map(wish).sorted(by: >)
        if wishes[seat.rules.tolerance] > wish(of: seat.place) {
            cast(Statement(.wish, view: wishes[seat.rules.tolerance]), seat)
            return true
        }
        guard case let next = wishes[seat.rules.threshold(of: .wish) - 1], next > view else { return false }
        enter(next)
        let prepared = seat.rules.flaw == .reportPrepared ? nil : prepared
        let statement = Statement(
            .viewChange, view: view, sequence: executed, digest: ViewChange.digest(ofPrepared: prepared?.certificate))
        let report = Report(
            change: ViewChange(seat.sign(statement), proof: proof, prepared: prepared?.certificate),
            batch: prepared?.batch ?? [])
        reports[seat.place] = report
        if seat.rules.leader(of: view) != seat.place {
            seat.send(.viewChange(report.change, report.batch), to: seat.rules.leader(of: view))
        }
        return true
    }

    private mutating func enter(_ next: UInt64) {
        view = next
        newView = nil
        proposals = [:]
        waited = 0
        // Clients send their requests again. The request of a client that was removed would spoil the batches of every leader.
        pending = []
        awaited = [:]
        reports = reports.filter { $0.value.change.signed.statement.view >= next }
    }

    /// Begins the view as its leader, when a quorum has reported.
    mutating func beginView(_ seat: Seat) -> Bool {
        guard !isActive, seat.rules.leader(of: view) == seat.place else { return false }
        let changes = reports.keys.sorted().compactMap { reports[$0]?.change }.filter {
            $0.signed.statement.view == view
        }
        guard changes.count >= seat.rules.threshold(of: .viewChange) else { return false }
        let begun = NewView(
            seat.sign(Statement(.newView, view: view, digest: NewView.digest(of: changes))), changes: changes)
        seat.send(.newView(begun))
        adopt(begun, seat)
        // A liar's later report must not replace the one that has the required batch.
        let digest = begun.required?.statement.digest
        requiredBatch =
            reports.keys.sorted().compactMap { reports[$0] }.first { $0.change.prepared?.statement.digest == digest }?
            .batch ?? []
        return true
    }

    mutating func adopt(_ begun: NewView, _ seat: Seat) {
        let next = begun.signed.statement.view
        note(begun.signed, seat)
        guard next > view || next == view && !isActive else { return }
        if next > view { enter(next) }
        newView = begun
        waited = 0
    }
}
