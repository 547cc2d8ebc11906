import Glibc
@_spi(Services) import LockstepEngine

extension LogReplay {
    /// Runs the replay on a thread of its own, until it ends or the task is cancelled.
    ///
    /// - Parameter make: Makes an instance of the actor, as for ``Node/host(_:placement:options:_:)``.
    /// - Throws: ``LockstepError``, such as ``LockstepError/Code/historyUnavailable`` if the logs lack the version ``until``, or
    ///   `CancellationError`.
    public func run<Replica: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) throws -> Replica)
        async throws -> Report
    {
        // An actor needs the actor system of a node.
        let node = try await Node.join(.alone(named: "replay"))
        let registry = node.lifecycle.incarnation.registry
        let reply = PendingReply(onCancel: .ends)
        do {
            let channel = try registry.reserve(
                group, schema: Replica.cachedSchema, of: Replica.self, options: GroupOptions(), placement: .everyone)
            try start(registry.replayedActor(of: channel, make), answering: reply)
        } catch {
            reply.fail(error)
        }
        await reply.wait()
        await node.leave()
        return try reply.outcome()
    }

    private func start(_ actor: ReplayedActor, answering reply: PendingReply) throws {
        var actor = actor
        actor.reportFailure = { reply.fail($0) }
        let thread = try DedicatedThread.startForReplay()
        thread.command { [actor] _ in
            guard !reply.isAnswered else { return }
            do {
                reply.succeed(
                    try ReplayRun(self, actor, on: thread).run { if reply.isAnswered { throw CancellationError() } })
            } catch {
                reply.fail(LockstepError(storage: error))
            }
        }
        thread.end()
    }
}

// `lockstep log replay` lacks the actor, so it starts the user's program with the replay in an environment variable.
extension LogReplay {
    private static let variable = "LOCKSTEP_REPLAY"
    /// The line that the program prints before its replay.
    package static let firstLine = "lockstep-replay-begins"
    /// The start of the line that the program prints after its report. The command's exit code follows.
    package static let lastLinePrefix = "lockstep-replay-ends "

    /// The entry of the environment that asks a program for this replay.
    package var environmentEntry: String {
        "\(Self.variable)=" + WireWriter.bytes(ofPlain: self).map { String($0, radix: 16) }.joined(separator: ".")
    }

    /// The replay for which this process was started, if any. A process that cannot read the request must not join its real cluster.
    static let requested = Result<LogReplay?, any Error> {
        guard let text = getenv(variable) else { return nil }
        let bytes = String(cString: text).split(separator: ".").compactMap { UInt8($0, radix: 16) }
        do {
            return try WireReader.value(in: bytes) as LogReplay
        } catch {
            throw LockstepError(
                .invalidConfiguration,
                "`\(variable)` cannot be read. Unset it, or use the `lockstep` command of this program's release.")
        }
    }

    /// Hosts a group in a process that was started for this replay. The replayed group reports, and ends the process. Any other
    /// lives in memory and performs no effects.
    func host<Replica: ReplicatedActor>(
        _ hosted: GroupID, on node: Node, _ options: GroupOptions,
        _ make: @escaping @Sendable (LockstepSystem) throws -> Replica
    ) async throws -> Replica.Handle {
        if hosted == group { _exit(await report(make)) }
        var options = options
        options.durability = .inMemory
        options.sends = true
        return Replica.Handle(
            Group(try await node.lifecycle.incarnation.registry.host(hosted, options, .everyone, { _, _ in }, make)))
    }

    /// Runs the replay, prints its result, and returns the exit code.
    private func report<Replica: ReplicatedActor>(_ make: @escaping @Sendable (LockstepSystem) throws -> Replica) async
        -> Int32
    {
        print(Self.firstLine)
        fflush(nil)
        let code: Int32
        do {
            let report = try await run(make)
            for (directory, hash) in zip(directories, report.stateHashes) {
                let digits = String(hash, radix: 16)
                print(
                    "\(directory): version \(report.version), state \(String(repeating: "0", count: 16 - digits.count))\(digits)"
                )
            }
            print(report.difference?.description ?? "No difference was found.")
            code = report.difference == nil ? 0 : 1
        } catch {
            print(error)
            code = LockstepError(storage: error).exitCode
        }
        print("\(Self.lastLinePrefix)\(code)")
        fflush(nil)
        return code
    }
}

extension NodeConfiguration {
    /// Returns the configuration of a cluster that no other node can join. It has no data directory and no network.
    static func alone(named name: String) -> NodeConfiguration {
        var configuration = NodeConfiguration(cluster: "replay-\(randomNumber())", name: name, expecting: 1)
        configuration.key = .secret((0..<32).map { _ in UInt8(truncatingIfNeeded: randomNumber()) })
        configuration.fabric = .sharedMemory
        return configuration
    }
}
