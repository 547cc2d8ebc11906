import CLockstep
import Glibc
import Lockstep
import LockstepConsole
import Logging

/// A member or a client of `lockstep-lab soak --hosts`. It calls the journal at a steady pace, and reports each answer.
///
/// SIGUSR1 asks a member to report its replica, and SIGTERM asks it to leave.
package struct JournalProcess: Sendable {
    /// The first argument of such a process.
    package static let command = "journal-process"

    private static let group: GroupID = "journal"
    /// The time from the start of one call to the start of the next. The load is light, so that many hosts fit on two cores.
    private static let pace = Duration.milliseconds(40)
    private static let callsPerQuery: UInt64 = 4

    /// The process's number in its cluster, which is the upper half of the numbers of its updates.
    private let number: UInt64
    private let role: Role

    private enum Role {
        case member(NodeConfiguration)
        case client(ClientConfiguration)
    }

    /// - Parameter words: The arguments after ``command``. A process without an address to listen at is a client.
    package init(_ words: some Collection<String>) throws {
        let arguments = MemberArguments(words)
        var node = try arguments.configurationOfChild()
        number = try arguments.number("number")
        node.seeds = try arguments.addresses("seeds")
        // Longer than the parent waits, so that a process that cannot join is still there to say why.
        node.joinTimeout = .seconds(120)
        guard let address = try arguments.addresses("listen").first else {
            var client = ClientConfiguration(cluster: node.cluster)
            client.name = node.name
            client.seeds = node.seeds
            client.security = .plaintext
            client.connectTimeout = node.joinTimeout
            role = .client(client)
            return
        }
        node.fabric = .tcp(.plaintext)
        node.listen = address
        node.rejoin = .automatically
        node.dataDirectory = try arguments.text("data")
        node.failureTimeout = .milliseconds(try arguments.number("timeout", as: Int.self))
        role = .member(node)
    }

    /// Calls until the process is ended.
    package func run() async throws {
        try await endWell {
            switch role {
            case .member(let configuration): try await runMember(configuration)
            case .client(let configuration):
                try await call(Client.connect(configuration).group(Journal.self, Self.group))
            }
        }
    }

    private func runMember(_ configuration: NodeConfiguration) async throws {
        let requests = ProgramSignals.sequence(SIGUSR1)
        let logger = Logger(label: configuration.name) { StreamLogHandler.standardError(label: $0) }
        let node = try await Node.join(configuration, logger: logger) { Terminal.writeLine("\($0)") }
        var options = GroupOptions(durability: .everyMember)
        // With the default, this light load would never cause a snapshot.
        options.snapshots.logBytes = 1 << 20
        let journal = try await node.host(Self.group, options: options) { Journal(actorSystem: $0) }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await node.run() }
            group.addTask { try await call(journal) }
            group.addTask { for await _ in requests { try await report(journal) } }
            try await group.next()
            group.cancelAll()
        }
    }

    /// Calls until the task is cancelled. A call that fails is not repeated, so no update may run twice.
    private func call(_ journal: Journal.Handle) async throws {
        var lastError: LockstepError.Code?
        for count in UInt64(1)... {
            let next = ContinuousClock.now + Self.pace
            let began = UInt64(lockstep_monotonic_ns())
            let update = count % Self.callsPerQuery == 0 ? nil : number << 32 | count
            do {
                let position =
                    if let update { try await journal.append(update) } else { try await journal.lastPosition() }
                let ended = UInt64(lockstep_monotonic_ns())
                let answer = JournalAnswer(update: update, position: position, began: began, ended: ended)
                Terminal.writeLine(JournalMessage.answer(answer).line)
                lastError = nil
            } catch let error as LockstepError {
                if error.code != lastError { Terminal.writeLine("A call failed: \(error)") }
                lastError = error.code
            }
            try await Task.sleep(until: next)
        }
    }

    /// Reports this member's replica. The query is repeated, because a busy host may have the member excluded just then.
    private func report(_ journal: Journal.Handle) async throws {
        while true {
            do {
                for update in try await journal.allUpdates() { Terminal.writeLine(JournalMessage.entry(update).line) }
                return Terminal.writeLine(JournalMessage.end.line)
            } catch is LockstepError {
                try await Task.sleep(for: Self.pace)
            }
        }
    }
}
