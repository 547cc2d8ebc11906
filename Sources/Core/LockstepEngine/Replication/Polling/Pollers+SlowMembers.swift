import LockstepProtocol
import Synchronization

extension Pollers {
    /// The nodes that were put in quarantine and have not returned, by name.
    package var quarantines: [ClusterView.Quarantine] {
        lags.quarantineTable.withLock(\.self).quarantines(at: clock.nanoseconds, first: lags.limits.quarantine)
    }

    /// Tells the membership's machine which members the pollers complain of, whether a poller is in a long step, and how full the disk is.
    package func reportLags(to machine: inout MembershipMachine) {
        let time = now()
        let view = machine.view.number
        machine.diskPressure = log?.diskWatch.pressure ?? .normal
        if disks.note(machine.diskPressures, at: time) {
            first.run { [disks, expected = lags.limits.expectedNodes] loop in
                disks.decide(in: loop.view, loop.catalogue.state, expectedNodes: expected)
            }
        }
        machine.note(lags.complaints(in: view, at: time).union(disks.complaints(in: view)))
        machine.noteBusy(lags.isBusy(all.map(\.progress), at: time))
    }
}
