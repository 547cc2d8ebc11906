import CLockstepTesting
import Dispatch
import Glibc
import Lockstep

/// A second process of the running program, which hosts the replica `c` of a check of determinism.
///
/// Swift chooses its seed for hashes once for each process, so only another process can have another seed. The process finds
/// an order in its environment before `main` begins (`replica_process.c`), and serves that order instead of running `main`.
struct ReplicaProcess {
    /// The nanoseconds by which the process's wall clock is ahead. Every part of a date differs, from the year to the fraction.
    private static let clockShift: Int64 = (((400 * 24 + 7) * 60 + 13) * 60 + 17) * 1_000_000_000 + 123_456_789
    private static let readyLine = "lockstep: the replica's process has started"

    private let child: ChildProcess
    private let address: StatusAddress

    /// Starts the process, which joins the cluster of three that `clusterSeed` names.
    init<Replica: ReplicatedActor>(
        hosting make: @escaping @Sendable (LockstepSystem) throws -> Replica, clusterSeed: UInt64
    ) async throws {
        guard let offset = PortableClosure(make: make).offset, let type = _mangledTypeName(Replica.self) else {
            throw DeterminismError(
                description: """
                    The closure that makes `\(Replica.self)` cannot run in a second process, because it captures a variable \
                    or is part of a shared library. Use only literals and static values in it, or pass `inSecondProcess: false`.
                    """)
        }
        // The name of a private type contains an address.
        guard !type.contains("$") else {
            throw DeterminismError(
                description:
                    "A second process cannot find `\(Replica.self)`, because it is private. Make it internal, or pass `inSecondProcess: false`."
            )
        }
        let configuration = try Self.configuration(clusterSeed)
        address = StatusAddress(cluster: configuration.cluster, node: configuration.name)
        let order = "\(LOCKSTEP_REPLICA_ORDER)=\(clusterSeed) \(offset) \(type)"
        // After a trap, Swift's backtracer would keep the process alive while it reads the program's symbols. For a large test
        // program that takes longer than the check waits, and the check would not report the trap.
        let environment = ["-u", "SWIFT_DETERMINISTIC_HASHING", "SWIFT_BACKTRACE=enable=no", order]
        child = try ChildProcess("/usr/bin/env", environment + [ExecutableFolder.runningProgram])
        _ = try await child.line(within: configuration.joinTimeout) { $0 == Self.readyLine }
    }

    private static func configuration(_ seed: UInt64) throws -> NodeConfiguration {
        try NodeConfiguration.ofTestCluster(count: 3, seed: seed)[2]
    }

    /// Returns the status of the process's replica; nil if the process has yet to host it.
    func status() async throws -> GroupStatus? {
        // A process that is starting does not answer yet. A process that has ended is reported below.
        guard let node = try? NodeStatus(at: address, hashingState: true) else {
            if child.status == nil { return nil }
            let output = child.newLines().prefix(20).joined(separator: "\n")
            throw DeterminismError(
                description:
                    "The replica \"c\" has failed in its process, and the other replicas have not. It wrote: \(output)")
        }
        return node.groups.first?.status
    }

    func end() { ChildProcess.end([child], grace: .zero) }

    /// Serves an order, in the second process.
    fileprivate static func serve(_ order: String) async throws {
        let words = order.split(separator: " ").map(String.init)
        guard words.count == 3, let seed = UInt64(words[0]), let offset = UInt(words[1]),
            let type = _typeByName(words[2]) as? any ReplicatedActor.Type
        else { throw DeterminismError(description: "This program has no actor for the order \"\(order)\".") }
        lockstep_shift_wall_clock(clockShift)
        print(readyLine)
        fflush(nil)
        // The output is not read during the history, so an actor that prints must not fill the pipe.
        dup2(open("/dev/null", O_WRONLY), STDOUT_FILENO)
        _ = fcntl(STDERR_FILENO, F_SETFL, O_NONBLOCK)
        let node = try await Node.join(configuration(seed))
        func host<Replica: ReplicatedActor>(_: Replica.Type) async throws {
            _ = try await node.hostAudited(PortableClosure<Replica>(at: offset).make)
        }
        try await host(type)
        try await node.run()
    }
}

/// A closure that captures nothing, which every process of one program finds at the same offset of its executable.
private struct PortableClosure<Replica: ReplicatedActor> {
    /// The two words of a Swift closure.
    private typealias Words = (code: UInt, context: UInt)

    let make: @Sendable (LockstepSystem) throws -> Replica

    /// Nil if the closure captures something, or its code is not part of the executable.
    var offset: UInt? {
        let words = unsafeBitCast(self, to: Words.self)
        guard words.context == 0, case let offset = lockstep_code_offset(words.code), offset != 0 else { return nil }
        return offset
    }
}

extension PortableClosure {
    init(at offset: UInt) { self = unsafeBitCast((lockstep_code_at(offset), 0) as Words, to: Self.self) }
}

/// The entry of the second process of `checkDeterminism`. A program does not call this function.
@_cdecl("lockstep_serve_replica")
public func lockstepServeReplica(_ order: UnsafePointer<CChar>) {
    let order = String(cString: order)
    let ended = DispatchSemaphore(value: 0)
    Task.detached {
        do { try await ReplicaProcess.serve(order) } catch {
            _ = write(STDERR_FILENO, "\(error)", "\(error)".utf8.count)
        }
        ended.signal()
    }
    ended.wait()
}
