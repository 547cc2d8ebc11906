import LockstepCoreTesting

/// The waves of one cluster. They follow from the seed alone, and not from anything that the processes do.
struct HostPlan {
    let layout: HostLayout
    private let kinds: [HostFault]
    private var random: SeededRandom
    /// The hosts that have a process after the steps so far.
    private var running: Set<Int>
    private var wave = HostWave()
    /// The time of the next step, in milliseconds since the start of the wave.
    private var time = 0

    init(hosts: Int, kinds: [HostFault], seed: UInt64) {
        layout = HostLayout(hosts: hosts, seed: seed)
        self.kinds = kinds
        random = SeededRandom(seed: seed)
        running = Set(layout.hosts)
    }

    /// Draws the next wave, with at most `limit` faults.
    mutating func nextWave(limit: Int) -> HostWave {
        wave = HostWave()
        time = 0
        for _ in 0..<min(limit, random.pick(3...9)) {
            add(random.pick(kinds))
            // A host that comes back during the wave lets the next fault hit a join or a recovery.
            if random.oneIn(3) { startSome() }
            pause(upTo: 400)
        }
        // Some waves outlast the time after which a client gives up its member.
        wave.length = time + (random.oneIn(12) ? 4000 : random.pick(200...700))
        wave.steps = wave.steps.filter { $0.time < wave.length }.sorted { $0.time < $1.time }
        wave.starts = drawMajority().filter { !running.contains($0) }
        running.formUnion(wave.starts)
        return wave
    }

    private mutating func add(_ fault: HostFault) {
        wave.faults.append(fault)
        switch fault {
        case .kill: end(with: HostWave.Event.kill)
        case .terminate: end(with: HostWave.Event.terminate)
        case .vanish: end(with: HostWave.Event.vanish)
        case .stop:
            for host in drawVictims(among: layout.hosts) {
                add(.stop(host))
                add(.resume(host), after: random.pick(30...1500))
            }
        case .partition, .oneWay, .bridged:
            let cut = drawCut(isOneWay: fault == .oneWay, isBridged: fault == .bridged)
            add(.cut(cut))
            add(.mend(cut), after: random.pick(100...3000))
        case .flapping:
            let cut = drawCut(isOneWay: random.oneIn(3), isBridged: false)
            let period = random.pick(40...250)
            for flap in 0..<random.pick(3...6) {
                add(.cut(cut), after: 2 * flap * period)
                add(.mend(cut), after: (2 * flap + 1) * period)
            }
            time += 3 * period
        case .rolling:
            for host in random.shuffled(mortals) {
                if running.contains(host) { add(.terminate(host)) }
                time += 50
                start(host)
                time += random.pick(100...400)
            }
        }
    }

    private mutating func add(_ event: HostWave.Event, after delay: Int = 0) {
        wave.steps.append(HostWave.Step(time: time + delay, event: event))
    }

    /// Lets time pass. Half of the pauses are short, so that a step hits the change of views that the last one caused.
    private mutating func pause(upTo limit: Int) { time += random.pick(0...(random.oneIn(2) ? 10 : limit)) }

    // MARK: - Processes

    /// The hosts whose processes may be ended.
    private var mortals: [Int] { layout.hosts.filter { $0 != layout.survivor } }

    private mutating func end(with event: (Int) -> HostWave.Event) {
        for host in drawVictims(among: mortals) {
            add(event(host))
            running.remove(host)
            pause(upTo: 100)
        }
    }

    /// Draws one, several or all of the candidates that run, in any order. If none runs, some are started first.
    private mutating func drawVictims(among candidates: [Int]) -> [Int] {
        if running.isDisjoint(with: candidates) { startSome() }
        let victims = random.shuffled(candidates.filter(running.contains))
        return Array(victims.prefix(random.pick([1, 1, 2, random.pick(1...victims.count), victims.count])))
    }

    private mutating func startSome() {
        let dead = random.shuffled(layout.hosts.filter { !running.contains($0) })
        guard !dead.isEmpty else { return }
        pause(upTo: 200)
        for host in dead.prefix(random.pick(1...dead.count)) { start(host) }
        time += random.pick(50...400)
    }

    private mutating func start(_ host: Int) {
        add(.start(host))
        running.insert(host)
    }

    /// Draws all hosts, or more often a smallest majority, which need not include any host that runs.
    private mutating func drawMajority() -> [Int] {
        if random.oneIn(4) { return random.shuffled(layout.hosts) }
        while true {
            let some = Array(random.shuffled(layout.hosts).prefix(layout.hosts.count / 2 + 1))
            if layout.isMajority(Set(some)) { return some }
        }
    }

    // MARK: - The network

    /// Draws two sides. Each client is on one of them, or reaches both.
    private mutating func drawCut(isOneWay: Bool, isBridged: Bool) -> HostCut {
        let hosts = random.shuffled(layout.hosts).dropLast(isBridged ? 1 : 0)
        let count = random.pick(1...hosts.count - 1)
        var sides = [Array(hosts.prefix(count)), Array(hosts.dropFirst(count)), []]
        for client in layout.clients { sides[random.pick(0...2)].append(client) }
        return HostCut(from: sides[0], to: sides[1], isOneWay: isOneWay)
    }
}
