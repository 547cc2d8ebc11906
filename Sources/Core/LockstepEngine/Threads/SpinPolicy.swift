/// The rules for when a thread spins, parks, or tries to own a core: arithmetic on times that the caller reads, in
/// nanoseconds of the monotonic clock.
struct SpinPolicy {
    /// The time for which a thread spins after its last work: several times the cost of sleeping and being woken. A
    /// peer that takes longer is late for another reason, and the thread's sleep adds little to the delay.
    static let usualSpinTime: Int64 = 100_000
    /// The same for a thread with peers over RDMA. Its sleep costs further writes and an interrupt, several times as much as a message.
    static let spinTimeOverRDMA: Int64 = 100_000_000
    /// The time between two samples of how undisturbed the core is. A sample costs half a microsecond, and a thread
    /// that shares the core gets it for milliseconds.
    static let sampleInterval: Int64 = 100_000
    /// The time without work after which a core is given back.
    static let idleLimit: Int64 = 1_000_000_000
    /// Other threads may have the core for 1/`lostShare` of the time: the kernel, and threads that run for
    /// microseconds, such as the threads that send the heartbeats of the nodes of this host. (Ten nodes on one core
    /// take one in a hundred.) A busy thread takes a half.
    static let lostShare: Int64 = 50
    /// The time that may be lost at once without giving up the core: a few time slices of another thread.
    static let lostForgiven: Int64 = 10_000_000
    static let backoffMin: Int64 = 10_000_000
    static let backoffMax: Int64 = 1_000_000_000
    /// The time of owning a core after which the backoff is reset.
    static let undisturbedMin: Int64 = 1_000_000_000

    enum Step: Equatable {
        case spin
        /// Spin if ``sample(lost:at:)`` allows it.
        case sample
        /// Try to own a core, and tell the outcome; then spin or park.
        case claim
        case park
        /// Give the core back, and park.
        case giveBack
    }

    private struct Ownership {
        let start: Int64
        var sampledAt: Int64
        var lost: Int64
        /// The time that may still be lost.
        var credit = SpinPolicy.lostForgiven
    }

    /// The time for which this thread spins after its last work.
    private var spinTime = SpinPolicy.usualSpinTime
    private var ownership: Ownership?
    private var lastWork: Int64 = 0
    private var hasWorkedSinceParked = false
    private var backoff = SpinPolicy.backoffMin
    private var claimsAgainAt: Int64 = .min

    /// The time at which a parked thread must look again, to give back its core; nil if it owns none.
    var idleDeadline: Int64? { ownership == nil ? nil : lastWork + Self.idleLimit }

    /// Sets the time for which the thread spins after its last work; nil for the time that suits its peers.
    mutating func setSpinTime(_ time: Int64?, hasRDMAPeers: Bool) {
        spinTime = time ?? (hasRDMAPeers ? Self.spinTimeOverRDMA : Self.usualSpinTime)
    }

    /// Returns the next step after an idle turn; `hasWorked` is true if there was work since the last step.
    mutating func step(at now: Int64, hasWorked: Bool) -> Step {
        if hasWorked {
            lastWork = now
            hasWorkedSinceParked = true
        }
        guard hasWorkedSinceParked, now - lastWork < spinTime else { return rest(at: now) }
        guard let ownership else { return now < claimsAgainAt ? rest(at: now) : .claim }
        return now - ownership.sampledAt < Self.sampleInterval ? .spin : .sample
    }

    private mutating func rest(at now: Int64) -> Step {
        hasWorkedSinceParked = false
        guard let idleDeadline, now >= idleDeadline else { return .park }
        end(at: now)
        return .giveBack
    }

    /// Records that the thread owns a core; `lost` is the time that it has lost to other threads since it started.
    mutating func own(lost: Int64, at now: Int64) {
        ownership = Ownership(start: now, sampledAt: now, lost: lost)
    }

    /// Returns false if other threads disturb this one: then it no longer owns a core, and backs off.
    mutating func sample(lost: Int64, at now: Int64) -> Bool {
        guard var ownership else { return false }
        let earned = (now - ownership.sampledAt) / Self.lostShare
        let credit = ownership.credit + earned - (lost - ownership.lost)
        guard credit >= 0 else {
            backOff(at: now)
            return false
        }
        ownership.credit = min(credit, Self.lostForgiven)
        ownership.sampledAt = now
        ownership.lost = lost
        self.ownership = ownership
        return true
    }

    /// Delays the next claim, because the thread found no core to own or has lost its core.
    mutating func backOff(at now: Int64) {
        end(at: now)
        hasWorkedSinceParked = false
        claimsAgainAt = now + backoff
        backoff = min(backoff * 2, Self.backoffMax)
    }

    /// The thread gives its core back.
    mutating func end(at now: Int64) {
        if let ownership, now - ownership.start >= Self.undisturbedMin { backoff = Self.backoffMin }
        ownership = nil
    }
}
