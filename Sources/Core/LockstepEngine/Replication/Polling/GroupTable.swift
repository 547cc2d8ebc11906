import LockstepFabric

/// The groups of a poller, and which of them it has to look at.
package struct GroupTable {
    /// The engines, by the groups' indices on this node.
    package private(set) var engines: [ThreadBound<GroupEngine>?] = []
    /// The index of each active group, by the number that all members know it by.
    private var indexOfNumber: [Int?] = []
    private(set) var indexOfGroup: [GroupID: Int] = [:]
    /// The groups that the next turn has to visit.
    private(set) var changed = GroupIndexSet()
    /// The groups that the current turn visits.
    private(set) var turning = GroupIndexSet()
    /// The groups that have waiters, and therefore deadlines.
    private(set) var awaited = GroupIndexSet()

    package subscript(groupIndex: Int) -> ThreadBound<GroupEngine>.Place? {
        engines.indices.contains(groupIndex) ? engines[groupIndex]?.place : nil
    }

    subscript(group: GroupID) -> ThreadBound<GroupEngine>.Place? { indexOfGroup[group].flatMap { self[$0] } }

    mutating func add(_ engine: ThreadBound<GroupEngine>, at groupIndex: Int) {
        while engines.count <= groupIndex { engines.append(nil) }
        engines[groupIndex] = engine
        indexOfGroup[engine.value.group] = groupIndex
        changed.grow(to: engines.count)
        turning.grow(to: engines.count)
        awaited.grow(to: engines.count)
    }

    mutating func remove(_ groupIndex: Int) {
        if let group = engines[groupIndex].take()?.value.group, indexOfGroup[group] == groupIndex {
            indexOfGroup[group] = nil
        }
    }

    /// Maps the doorbell `groupNumber` to a group of this node.
    mutating func connect(_ groupNumber: Int, to groupIndex: Int) {
        while indexOfNumber.count <= groupNumber { indexOfNumber.append(nil) }
        indexOfNumber[groupNumber] = groupIndex
    }

    mutating func noteChanged(_ groupIndex: Int) { changed.insert(groupIndex) }

    package mutating func noteAwaited(_ groupIndex: Int) { awaited.insert(groupIndex) }

    /// Marks the groups for which another member has rung a doorbell as changed.
    mutating func noteDoorbell(_ groupNumber: Int) {
        if groupNumber == Doorbell.all {
            noteAllDoorbells()
        } else if let groupIndex = index(of: groupNumber) {
            changed.insert(groupIndex)
        }
    }

    /// The group that a doorbell means, if it is active here.
    func index(of groupNumber: Int) -> Int? {
        indexOfNumber.indices.contains(groupNumber) ? indexOfNumber[groupNumber] : nil
    }

    mutating func noteAllDoorbells() {
        for case .some(let groupIndex) in indexOfNumber { changed.insert(groupIndex) }
    }

    /// Clears the set of changed groups, which the caller handles itself.
    mutating func forgetChanged() { changed.removeAll() }

    /// Moves the changed groups into the current turn.
    mutating func beginTurn() { swap(&changed, &turning) }

    mutating func endTurn() { turning.removeAll() }

    /// Removes the groups that have no more waiters from `awaited`.
    mutating func forgetAnswered() { awaited.keep { groupIndex in engines[groupIndex]?.value.isAwaited == true } }
}
