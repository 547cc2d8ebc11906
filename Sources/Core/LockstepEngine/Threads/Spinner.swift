import CLockstep

/// Decides, on a poller's thread, whether it may spin when it has nothing to do.
///
/// The thread spins only while it owns its core: no other thread has claimed the core, no quota rations its time, the
/// kernel does not give the core to other threads for long, and there is a core for each peer that is awake. Otherwise
/// it yields a few times and then parks, because spinning keeps the threads that it waits for from running: on its own
/// core, or on another that they share because of it. Spinning and yielding end a moment after the last work, so an
/// idle node uses no processor time.
struct Spinner: ~Copyable {
    /// Turns between two looks at the clock.
    private static let turnsPerLook = 32

    /// False where the thread parks as soon as it finds nothing to do.
    private let isAllowed: Bool
    private let isRationed = ProcessorQuota.exists
    private var policy = SpinPolicy()
    private var lost = LostTime()
    private var claim: CoreClaim?
    private var hasWorked = false
    private var turnsToLook = 0
    private var yields = YieldPolicy()

    init(isAllowed: Bool = true) { self.isAllowed = isAllowed }

    /// The core that the thread owns.
    var core: Int? {
        switch claim {
        case .some(let claim): claim.core
        case .none: nil
        }
    }

    /// The time on the monotonic clock until which the thread may park: it owns a core, and has to give it back then.
    var parkLimit: Int64? { policy.idleDeadline }

    /// Sets the nanoseconds for which the thread spins after its last work; nil for the time that suits its peers.
    mutating func setSpinTime(_ time: Int64?, hasRDMAPeers: Bool) {
        policy.setSpinTime(time, hasRDMAPeers: hasRDMAPeers)
    }

    /// Records that a turn found work.
    mutating func noteWork() {
        hasWorked = true
        yields.noteWork()
    }

    /// A function that returns the result of ``Fabric/coresWantedByPeers(beside:)``.
    typealias Peers = (_ core: Int) -> [Int]

    /// After an idle turn, pauses or yields and returns true if the thread should poll again; false if it should park.
    mutating func mayTurnAgain(beside peers: Peers = { _ in [] }) -> Bool {
        guard isAllowed else { return false }
        if turnsToLook > 0 {
            turnsToLook -= 1
        } else {
            guard maySpin(beside: peers) else { return giveWay() }
            turnsToLook = Self.turnsPerLook - 1
        }
        lockstep_pause()
        return true
    }

    /// Lets others run on this core, if that may help.
    mutating func giveWay() -> Bool { yields.giveWay() }

    /// Gives the core back; it may be owned again after more work.
    mutating func release() {
        claim = nil
        policy.end(at: now())
        turnsToLook = 0
    }

    private mutating func maySpin(beside peers: Peers) -> Bool {
        guard !isRationed else { return false }
        let now = now()
        defer { hasWorked = false }
        switch policy.step(at: now, hasWorked: hasWorked) {
        case .spin:
            return true
        case .park:
            return false
        case .giveBack:
            claim = nil
            return false
        case .sample:
            let isUndisturbed = policy.sample(lost: lost.total(), at: now)
            return isUndisturbed && ownsPlace(beside: peers, at: now)
        case .claim:
            guard ownsPlace(beside: peers, at: now) else { return false }
            policy.own(lost: lost.total(), at: now)
            return true
        }
    }

    /// Owns the core that the thread runs on, or another one that it then moves to; the scheduler may have moved it.
    private mutating func ownsPlace(beside peers: Peers, at now: Int64) -> Bool {
        let isOwner = claimPlace(beside: peers)
        if !isOwner {
            claim = nil
            policy.backOff(at: now)
        }
        return isOwner
    }

    private mutating func claimPlace(beside peers: Peers) -> Bool {
        let here = CoreSet.current
        let wanted = peers(here)
        // A core's owner may run on two or more cores, so a single peer has one too, and the kernel need not be asked.
        if core == here, wanted.count < 2 { return true }
        // On its only core, a spinning thread would keep all other threads of its process waiting.
        guard let allowed = CoreSet.ofThisThread, allowed.count > 1,
            wanted.count(where: allowed.contains) < allowed.count
        else { return false }
        if core == here { return true }
        if let free = CoreClaim(core: here) {
            claim = consume free
            return true
        }
        if let core, allowed.moveThisThread(to: core) { return true }
        for core in allowed.others(than: here) {
            guard let free = CoreClaim(core: core), allowed.moveThisThread(to: core) else { continue }
            claim = consume free
            return true
        }
        return false
    }
}
