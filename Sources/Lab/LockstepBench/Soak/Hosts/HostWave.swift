import ArgumentParser

/// A kind of fault of `lockstep-lab soak --hosts`.
enum HostFault: String, CaseIterable, ExpressibleByArgument {
    /// One, several or all processes get SIGKILL.
    case kill
    /// One, several or all processes get SIGTERM.
    case terminate
    /// One, several or all processes get SIGSTOP, and later SIGCONT.
    case stop
    /// One, several or all hosts lose their power: no packet tells the others.
    case vanish
    /// Two sides do not reach each other.
    case partition
    /// The packets from one side to the other are lost, and those in the other direction arrive.
    case oneWay = "one-way"
    /// Two sides do not reach each other, and one host reaches both.
    case bridged
    /// A partition comes and goes several times.
    case flapping
    /// One host after the other gets SIGTERM and is started again.
    case rolling
}

/// The loss of all packets between two sets of machines.
struct HostCut: Equatable {
    let from: [Int]
    let to: [Int]
    var isOneWay = false

    /// The direction in which one machine sends to another.
    struct Path: Hashable {
        let from: Int
        let to: Int
    }

    /// The paths on which packets are lost.
    var paths: [Path] {
        let forth = from.flatMap { source in to.map { Path(from: source, to: $0) } }
        return isOneWay ? forth : forth + forth.map { Path(from: $0.to, to: $0.from) }
    }
}

/// Faults that overlap, and the hosts that are started after them.
struct HostWave: Equatable {
    enum Event: Equatable {
        case kill(Int)
        case terminate(Int)
        case vanish(Int)
        case stop(Int)
        case resume(Int)
        case start(Int)
        case cut(HostCut)
        case mend(HostCut)
    }

    struct Step: Equatable {
        /// The time since the start of the wave, in milliseconds.
        let time: Int
        let event: Event
    }

    var faults: [HostFault] = []
    /// The steps, in the order of their times.
    var steps: [Step] = []
    /// The time at which the network heals and stopped processes go on, in milliseconds.
    var length = 0
    /// The dead hosts that are started at the end, so that a majority runs.
    var starts: [Int] = []
}

extension HostWave.Event {
    func sentence(_ layout: HostLayout) -> String {
        switch self {
        case .kill(let host): "\(layout.name(of: host)) is killed"
        case .terminate(let host): "\(layout.name(of: host)) gets SIGTERM"
        case .vanish(let host): "\(layout.name(of: host)) vanishes"
        case .stop(let host): "\(layout.name(of: host)) is stopped"
        case .resume(let host): "\(layout.name(of: host)) goes on"
        case .start(let host): "\(layout.name(of: host)) is started"
        case .cut(let cut): "packets \(Self.phrase(cut, layout)) are lost"
        case .mend(let cut): "packets \(Self.phrase(cut, layout)) arrive again"
        }
    }

    private static func phrase(_ cut: HostCut, _ layout: HostLayout) -> String {
        let from = layout.names(of: cut.from)
        let to = layout.names(of: cut.to)
        return cut.isOneWay ? "from \(from) to \(to)" : "between \(from) and \(to)"
    }
}
