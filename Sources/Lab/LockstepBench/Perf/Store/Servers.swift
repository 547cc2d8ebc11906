import Glibc
import Lockstep
import LockstepConsole
import LockstepTesting

/// The servers of one measurement: three nodes of the store, or the servers of a peer.
final class Servers {
    let addresses: [NodeAddress]
    private let folder: TemporaryFolder
    private let commands: [[String]]
    private(set) var processes: [ChildProcess] = []

    private init(count: Int, in directory: String?, command: (_ number: Int, NodeAddress, _ folder: String) -> [String])
        throws
    {
        let folder = try TemporaryFolder(in: directory)
        // An address of this host that no other process uses, so that fixed ports are free.
        let host = "127" + (1...3).map { _ in ".\(UInt8.random(in: 1...254))" }.joined()
        self.folder = folder
        addresses = (0..<count).map { NodeAddress(host, port: 16379 + $0) }
        commands = addresses.enumerated().map { command($0, $1, "\(folder.path)/\($0)") }
        processes = try (0..<count).map(start)
    }

    deinit { ChildProcess.end(processes, grace: .zero) }

    /// Starts three nodes of the store, which talk by shared memory, or by TCP without encryption.
    static func store(usesTCP: Bool, in directory: String?) throws -> Servers {
        let program = try ExecutableFolder.path(of: "lockstep")
        return try Servers(count: 3, in: directory) { number, address, folder in
            var settings = [
                "LOCKSTEP_CLUSTER=perf-store-\(getpid())", "LOCKSTEP_NAME=n\(number)", "LOCKSTEP_EXPECTING=3",
            ]
            if usesTCP {
                let seeds = (0..<3).map { "\(address.host):\(17379 + $0)" }
                // The nodes share the processors, and a silent node cannot be told from a node that waits for its turn.
                settings += [
                    "LOCKSTEP_FABRIC=tcp", "LOCKSTEP_SECURITY=plaintext", "LOCKSTEP_FAILURE_TIMEOUT=2s",
                    "LOCKSTEP_LISTEN=\(seeds[number])", "LOCKSTEP_SEEDS=\(seeds.joined(separator: ","))",
                ]
            }
            let command = [program, "store", "--data", folder, "--bind", address.host, "--port", "\(address.port)"]
            return ["env"] + settings + command
        }
    }

    /// Starts a lone server without persistence, or a primary and two replicas that sync every write.
    static func peer(_ program: String, isReplicated: Bool, in directory: String?) throws -> Servers {
        try Servers(count: isReplicated ? 3 : 1, in: directory) { number, address, folder in
            [
                program, "--dir", folder, "--bind", address.host, "--port", "\(address.port)", "--save", "",
                "--protected-mode", "no",
            ]
                + (isReplicated
                    ? ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"] : [])
                + (number > 0 ? ["--replicaof", address.host, "\(address.port - number)"] : [])
        }
    }

    /// Starts three NATS servers with JetStream, which sync every write to a stream on their disks. Server `n` has the name `n`.
    static func jetStream(_ program: String, in directory: String?) throws -> Servers {
        try Servers(count: 3, in: directory) { number, address, folder in
            let routes = (0..<3).map { "nats://\(address.host):\(17379 + $0)" }.joined(separator: ",")
            let settings = """
                server_name: "\(number)", listen: "\(address)", jetstream { store_dir: "\(folder)", sync_interval: always }
                cluster { name: perf, listen: "\(address.host):\(17379 + number)", routes: [\(routes)] }
                """
            return ["sh", "-c", #"echo "$2" >"$1" && exec "$0" --config "$1""#, program, "\(folder).conf", settings]
        }
    }

    /// Starts a server that ends with this process. It writes to a file, because a full pipe would stop it.
    private func start(_ number: Int) throws -> ChildProcess {
        let script = #"mkdir -p "$0" && exec setpriv --pdeathsig KILL "$@" >>"$0.log" 2>&1"#
        return try ChildProcess("/bin/sh", ["-c", script, "\(folder.path)/\(number)"] + commands[number])
    }

    func restart(_ number: Int) throws { processes[number] = try start(number) }

    /// The memory of each server.
    var memory: [ProcessMemory] { processes.map { ProcessMemory(process: "\($0.id)") } }
}
