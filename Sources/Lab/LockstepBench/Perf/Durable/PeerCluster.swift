import Foundation
import LockstepConsole
import LockstepFleet
import LockstepTesting

/// Three servers of a peer on this host, with their default durability: an update is answered when two have synced it.
final class PeerCluster {
    struct Figures {
        let name: String
        /// The pipelined updates a second, in the best round.
        let rate: UInt64
        /// The median time of a single update at the fastest server, in nanoseconds.
        let p50: UInt64
    }

    private let peer: any PeerSystem.Type
    private let folder: TemporaryFolder
    private let servers: [PeerServer]
    private var processes: [ChildProcess] = []

    /// The unanswered updates of each connection, by round. The rounds are many, because Java compiles as it runs.
    private static let windows = repeatElement([256, 1024], count: 6).joined()

    init(_ peer: any PeerSystem.Type, in directory: String?) throws {
        guard FileManager.default.fileExists(atPath: peer.installation.file) else {
            throw ProgramFailure("Install Debian's package \"\(peer.installation.package)\", or add --no-peers.")
        }
        let folder = try TemporaryFolder(in: directory)
        // An address of this host that no other process uses, so that fixed ports are free.
        let host = "127" + (1...3).map { _ in ".\(UInt8.random(in: 1...254))" }.joined()
        self.peer = peer
        self.folder = folder
        servers = (1...3).map { PeerServer(number: $0, host: host, directory: "\(folder.path)/\($0)") }
    }

    /// Starts the servers, measures them, and ends them.
    func measure(seconds: Double) throws -> Figures {
        defer { ChildProcess.end(processes, grace: .zero) }
        for server in servers { try start(server) }
        let connections = try servers.map(connect)
        let rates = try Self.windows.map { window in
            let start = Stopwatch()
            // Twice as long as Lockstep's rounds: a peer takes a tenth of a second to fill and drain its window.
            let count = try PeerConnection.update(on: connections, window: window, seconds: 2 * seconds)
            return UInt64(Double(count) / start.seconds)
        }
        let medians = try servers.map { server in
            let connection = try connect(to: server)
            return try LatencyHistogram(seconds: seconds) { try PeerConnection.update(on: [connection]) }.percentile(
                0.5)
        }
        return Figures(name: peer.name, rate: rates.max() ?? 0, p50: medians.min() ?? 0)
    }

    private func start(_ server: PeerServer) throws {
        try FileManager.default.createDirectory(atPath: server.directory, withIntermediateDirectories: false)
        // The server ends with this process. It writes to a file, because a full pipe would stop it.
        let shell = ["-c", #"exec setpriv --pdeathsig KILL "$@" >"$0" 2>&1"#, "\(server.directory).log"]
        processes.append(try ChildProcess("/bin/sh", shell + peer.command(for: server, among: servers)))
    }

    /// Returns a connection on which an update has succeeded. A server refuses clients until a leader is elected.
    private func connect(to server: PeerServer) throws -> PeerConnection {
        let deadline = ContinuousClock.now + PerfLimits.answer
        while true {
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            do {
                let connection = try PeerConnection(peer, to: server)
                try PeerConnection.update(on: [connection])
                return connection
            } catch let failure as ProgramFailure {
                guard .now < deadline, processes.allSatisfy({ $0.status == nil }) else {
                    folder.isKept = true
                    throw ProgramFailure("\(failure) See the logs in \"\(folder.path)\".")
                }
                usleep(100_000)
            }
        }
    }
}
