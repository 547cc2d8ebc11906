/// How close a node's data directory is to a full disk. `docs/internals/disk-space.md` has the rules.
package enum DiskPressure: UInt64, Sendable, Comparable {
    case normal
    /// The node frees the space that it can do without.
    case tight
    /// The state must not grow on this node, which is still trying to free space.
    case short
    /// The state must not grow on this node, which has nothing more to free.
    case full
    /// The log must not grow on this node, not even by deletions.
    case exhausted

    package static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }
}

extension MembershipMachine {
    /// The pressure on this node's disk, as the other members see it.
    package var diskPressure: DiskPressure {
        get { own.reader.diskPressure }
        set { if newValue != diskPressure { own.write(newValue.rawValue, at: layout.diskPressure) } }
    }

    /// The pressure of each member whose pressure is not normal, by incarnation.
    package var diskPressures: [UInt64: DiskPressure] {
        var pressures: [UInt64: DiskPressure] = [:]
        for member in view.members {
            if let pressure = row(of: member)?.diskPressure, pressure > .normal {
                pressures[member.incarnation] = pressure
            }
        }
        return pressures
    }
}
