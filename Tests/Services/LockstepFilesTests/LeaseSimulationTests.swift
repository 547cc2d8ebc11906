import Lockstep
import LockstepTesting
import Testing

@testable import LockstepFiles

/// Two mounts look at the size of one file, which two writers raise. Messages are late, and the group's clock jumps.
private final class LeaseSimulation {
    /// A rule that is taken out.
    enum InjectedBug: CaseIterable {
        case shortWait, termFromGrant, renewsForEver, endsAnyLease, oneEpoch, storesAnyAnswer
    }

    /// The true size of the file.
    private(set) var size = 0
    private(set) var hits = 0
    /// The hits that have shown another size than the true size.
    private(set) var staleHits = 0
    private let injectedBug: InjectedBug?
    private let start = ContinuousClock.now
    private var random: SeededRandom
    private var events: [(time: Duration, run: () -> Void)] = []
    private var time = Duration.zero
    private var groupTime = Timestamp(nanoseconds: 0)
    private var leases = ReadLeases()
    private var lastLease: UInt64 = 0
    /// The epoch of the last grant, until the tree changes.
    private var lastEpoch: UInt64?
    private var caches: [AttributeCache]

    init(seed: UInt64, injectedBug: InjectedBug? = nil) {
        self.injectedBug = injectedBug
        random = SeededRandom(seed: seed)
        caches = Array(repeating: AttributeCache(at: start), count: 2)
        for mount in caches.indices { read(mount) }
        for _ in 0..<2 { write() }
        while time < .seconds(10), let event = events.popLast() {
            groupTime = groupTime + (event.time - time) + .seconds(draw(30) == 0 ? 5 : 0)
            time = event.time
            event.run()
        }
        events = []
    }

    /// The clock of the mounts, which is nearly as slow as the protocol allows.
    private var clock: ContinuousClock.Instant { start + time * 17 / 20 }

    private func draw(_ bound: Int) -> Int { Int.random(in: 0..<bound, using: &random) }

    private func after(_ delay: Duration, _ run: @escaping () -> Void) {
        events.insert((time + delay, run), at: events.firstIndex { $0.time <= time + delay } ?? events.count)
    }

    private func send(_ run: @escaping () -> Void) { after(.microseconds(draw(draw(20) == 0 ? 200_000 : 1000)), run) }

    private func read(_ mount: Int) {
        after(.milliseconds(1 + draw(8))) { self.read(mount) }
        switch caches[mount].lookUp(Location(2), at: clock) {
        case .hit(let attributes):
            hits += 1
            if attributes?.size != size { staleHits += 1 }
        case .miss(let epoch, let wantsLease):
            if wantsLease { requestLease(mount) }
            send { [self] in
                let file = FileAttributes(
                    id: 2, mode: 0, user: 0, group: 0, linkCount: 1, size: size, accessed: groupTime,
                    modified: groupTime,
                    changed: groupTime)
                send { [self] in
                    var epoch = epoch
                    if injectedBug == .storesAnyAnswer,
                        case .miss(let present, false) = caches[mount].lookUp(Location(3), at: clock)
                    {
                        epoch = present
                    }
                    caches[mount].store(file, of: Location(2), epoch: epoch, at: clock)
                }
            }
        }
    }

    private func requestLease(_ mount: Int) {
        let requested = clock
        func answer(_ epoch: UInt64?) {
            send { [self] in
                caches[mount].noteLease(
                    of: epoch.map { injectedBug == .oneEpoch ? 0 : $0 },
                    requestedAt: injectedBug == .termFromGrant ? clock : requested, at: clock)
            }
        }
        send { [self] in
            if injectedBug == .renewsForEver, let lastEpoch { return answer(lastEpoch) }
            switch leases.renew(at: groupTime) {
            case .renewed(let epoch): answer(epoch)
            case .refused: answer(nil)
            case .needsGrant:
                send { [self] in
                    let lease = random.next()
                    lastEpoch = leases.grant(lease, at: groupTime)
                    if lastEpoch != nil { lastLease = lease }
                    answer(lastEpoch)
                }
            }
        }
    }

    private func write(attempt: UInt8 = 0) {
        do throws(LeaseConflict) {
            try leases.admitChange(at: groupTime)
            size += 1
            lastEpoch = nil
            after(.milliseconds(draw(1000))) { self.write() }
        } catch {
            after(injectedBug == .shortWait ? ReadLeases.term : ReadLeases.wait) { [self] in
                send { [self] in
                    leases.end(
                        through: injectedBug == .endsAnyLease ? lastLease : error.lease, attempt: attempt, at: groupTime
                    )
                    send { self.write(attempt: attempt + 1) }
                }
            }
        }
    }
}

@Suite("Read leases, simulated")
private struct LeaseSimulationTests {
    @Test("A cache never shows old attributes, and writers go on")
    func neverStale() {
        let runs = (1...30).map { LeaseSimulation(seed: $0) }
        #expect(runs.allSatisfy { $0.staleHits == 0 && $0.size >= 10 })
        #expect(runs.map(\.hits).reduce(0, +) > 1000)
    }

    @Test("Without a rule, some seed shows old attributes", arguments: LeaseSimulation.InjectedBug.allCases)
    func eachRuleIsNeeded(injectedBug: LeaseSimulation.InjectedBug) {
        #expect((1...500).contains { LeaseSimulation(seed: $0, injectedBug: injectedBug).staleHits > 0 })
    }
}
