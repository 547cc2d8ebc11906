import LockstepConsole

/// A cluster of real processes, and the faults that one kind of soak injects into it.
///
/// A method throws if the cluster has broken a promise.
protocol SoakCluster: AnyObject {
    /// Waits until the cluster is at work.
    func start() throws

    /// Injects the next faults, and waits until the cluster has recovered from them.
    func playRound() throws

    /// True if the soak should go on with a new cluster.
    var isSpent: Bool { get }

    /// Compares the replicas with each other and with the results that the callers received.
    func check() throws

    /// Adds the last figures to the report, and after a violation the evidence.
    func finish()
}

/// The driver of every kind of soak. It runs one cluster after the other, until a limit or the first violation.
struct Soak {
    /// The end of a soak. The soak completes the round in which it reaches the limit.
    enum Limit {
        case seconds(Double)
        case count(SoakCount, UInt64)
    }

    let limit: Limit
    let report: SoakReport

    /// Runs at least one round.
    ///
    /// - Parameter makeCluster: Starts the processes of a cluster whose faults follow from the given seed.
    func run(_ makeCluster: (_ seed: UInt64) throws -> any SoakCluster) throws {
        let progress = ProgressLine()
        defer { progress.clear() }
        repeat {
            let cluster = try makeCluster(report.beginCluster())
            do {
                try cluster.start()
                repeat {
                    try cluster.playRound()
                    progress.show(report.progress)
                } while !cluster.isSpent && !isOver
                try cluster.check()
            } catch let interruption as ProgramExit {
                throw interruption
            } catch {
                report.violation = "\(error)"
            }
            cluster.finish()
        } while !isOver && report.violation == nil
    }

    private var isOver: Bool {
        switch limit {
        case .seconds(let seconds): report.seconds >= seconds
        case .count(let count, let number): report[count] >= number
        }
    }
}
