/// The answers to the clients that met at one barrier or double barrier.
struct BarrierMeetings {
    private let records: [CoordinationRecord]
    private let parties: Int

    init(_ records: [CoordinationRecord], parties: Int) {
        self.records = records
        self.parties = parties
    }

    // MARK: - Barriers

    private struct Meeting {
        let generation: UInt64
        var released = 0
        /// The latest arrival among the parties known to have been released.
        var lastCame = UInt64.min
        /// The time at which the first party was notified.
        var firstTold = UInt64.max
    }

    /// Checks that all of a generation were let go, and none before all were there.
    func checkGenerations() throws(HistoryViolation) {
        let meetings = meetings
        try checkOrder(of: meetings)
        // A client that died or gave up may have been released too, without learning of it.
        let unknown = records.filter { $0.ended == nil }.map(\.began)
        var missing = 0
        for meeting in meetings.sorted(by: { $0.firstTold < $1.firstTold }) {
            guard meeting.released <= parties else {
                throw HistoryViolation("Generation \(meeting.generation) let \(meeting.released) of \(parties) go.")
            }
            missing += parties - meeting.released
            guard missing <= unknown.count(where: { $0 <= meeting.firstTold }) else {
                throw HistoryViolation(
                    "Generation \(meeting.generation) let go \(meeting.released) of \(parties) alone.")
            }
        }
    }

    private var meetings: [Meeting] {
        var found: [UInt64: Meeting] = [:]
        for record in records {
            // Generation 0 means that the client was not released.
            guard let ended = record.ended, let generation = record.answers.first?.answer.output, generation > 0 else {
                continue
            }
            var meeting = found[generation] ?? Meeting(generation: generation)
            meeting.released += 1
            meeting.lastCame = max(meeting.lastCame, record.began)
            meeting.firstTold = min(meeting.firstTold, ended)
            found[generation] = meeting
        }
        return found.values.sorted { $0.generation < $1.generation }
    }

    /// Checks that each generation has a possible moment of release, and that these moments are in order.
    private func checkOrder(of meetings: [Meeting]) throws(HistoryViolation) {
        var moment: UInt64 = 0
        for meeting in meetings {
            moment = max(moment, meeting.lastCame)
            guard moment <= meeting.firstTold else {
                throw HistoryViolation("Generation \(meeting.generation) released a party too early.")
            }
        }
    }

    // MARK: - Double barriers

    /// One client's stay inside a double barrier.
    private struct Visit {
        let entered: UInt64
        /// The times at which the party finished its work, and was released.
        let done: UInt64
        let left: UInt64
    }

    /// Checks that no client entered before all had arrived, that no more were inside than fit, and that none left
    /// before all clients known to have left were done.
    func checkPresence() throws(HistoryViolation) {
        let arrivals = records.filter { $0.call.action == .arrive }
        let visits = visits
        for arrival in arrivals {
            guard let entered = arrival.ended else { continue }
            let present = arrivals.count { other in
                other.began <= entered && (visits[other.place]?.left ?? .max) >= arrival.began
            }
            guard present >= parties else {
                throw HistoryViolation("A party entered when \(present) of \(parties) had come.")
            }
        }
        for visit in visits.values {
            let others = visits.values.filter { $0.entered <= visit.done && visit.entered <= $0.done }
            guard others.allSatisfy({ $0.done <= visit.left }) else {
                throw HistoryViolation("A party left before all were done.")
            }
            let inside = others.count { $0.entered <= visit.entered }
            guard inside <= parties else { throw HistoryViolation("\(inside) were inside, where \(parties) fit.") }
        }
    }

    /// The visits, keyed by their arrival call.
    private var visits: [CoordinationRecord.Place: Visit] {
        var found: [CoordinationRecord.Place: Visit] = [:]
        var arrivals: [Int: CoordinationRecord] = [:]
        for record in records.sorted(by: { $0.began < $1.began }) {
            switch record.call.action {
            case .arrive: arrivals[record.client] = record
            default:
                guard let arrival = arrivals[record.client], let entered = arrival.ended, let left = record.ended else {
                    continue
                }
                found[arrival.place] = Visit(entered: entered, done: record.began, left: left)
            }
        }
        return found
    }
}

extension CoordinationRecord {
    /// Identifies a call among those of one primitive.
    fileprivate struct Place: Hashable {
        let client: Int
        let began: UInt64
    }

    fileprivate var place: Place { Place(client: client, began: began) }
}
