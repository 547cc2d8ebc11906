import LockstepFabric

extension OrderedMulticast {
    /// A counter of each member for which delivery waits.
    package enum ProgressCounter: CaseIterable, Sendable {
        /// The rounds in use that a sender has filled.
        case filled
        case received
        case persisted
        case marked
    }

    /// Returns a member's counter as it is now; nil if the member does not send and the counter is ``ProgressCounter/filled``.
    package func progress(_ counter: ProgressCounter, of member: Int) -> UInt64? {
        let other = member == layout.me ? nil : others[member < layout.me ? member : member - 1]
        switch counter {
        case .filled:
            guard layout.senders.contains(member) else { return nil }
            let inUse = others.reduce(row.messagesBelow) { max($0, count($1.messagesBelow)) }
            return min(inUse, other.map { count($0.load(CounterRow.sent)) } ?? row.sent)
        case .received: return other.map { count($0.load(CounterRow.received)) } ?? row.received
        case .persisted: return other.map { count($0.load(CounterRow.canaryStep)) } ?? row.canaryStep
        case .marked: return other.map { count($0.load(CounterRow.marked)) } ?? marks?.own ?? 0
        }
    }
}
