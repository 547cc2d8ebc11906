/// The timers, the pending calls and the published changes of a shard's keys. This is replicated state.
struct KeyWork {
    var timers = KeyTimers()
    var calls = KeyCalls()
    var changes = KeyChangeLog()
    /// These stay in the shard when their keys move.
    var redirections = Redirections()

    /// Lets the tables take part in a move or a loan.
    mutating func join(_ work: inout KeyedMapVisit, isBorrowed: Bool, injectedBug: ShardBug?) {
        if injectedBug != .timersStay { timers.join(&work, isBorrowed: isBorrowed) }
        if injectedBug != .lastCallStays { work.visit(&calls.last, named: .lastCalls) }
        changes.join(&work)
    }

    /// Returns the number of items that belong to the keys of some slots.
    func count(in slots: Range<Int>) -> Int {
        let owners = Slot.digests(in: slots)
        return timers.table.items(of: owners).count + calls.last.items(of: owners).count
            + changes.last.items(of: owners).count + changes.kept.items(of: owners).count
    }

    /// Throws `schemaMismatch` if this release cannot run a timer or a held call that another release has left.
    func checkCalls(_ check: CallCheck) throws {
        for timer in timers.table.values {
            try check.require(timer.call.method, timer.call.arguments, of: "a pending timer")
        }
        guard calls.heldCount > 0 else { return }
        let targets = check.schema.targetSchemas().map { CallCheck($0) } + [check]
        for held in calls.pending.values.compactMap(\.held) {
            let target = targets.first { $0.schema.type == held.type }
            try target?.require(held.call.method, held.call.arguments, of: "a pending call to \"\(held.group)\"")
        }
    }

    /// Passes each value of the state to a hash, a snapshot or a reader, always in one order.
    mutating func visitState<Visitor: StateVisitor & ~Copyable>(with visitor: inout Visitor) throws(Visitor.Failure) {
        try timers.visitState(with: &visitor)
        try calls.visitState(with: &visitor)
        try changes.visitState(with: &visitor)
        try redirections.visitState(with: &visitor)
    }
}
