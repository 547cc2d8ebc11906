import Lockstep
import Logging

/// The connections of one attempt of a backup. A member that fails is left out, because any holder of a group can serve that group.
final class Members {
    /// The reason why an attempt has failed, where another attempt may succeed.
    struct Interruption: Error {
        let reason: String
    }

    /// The time in which a member must read a piece of a file. The other members hear nothing meanwhile.
    private static let readTimeout = BackupRequest.silenceMax / 2
    private static let pingInterval = BackupRequest.silenceMax / 6

    /// The names of all members that host groups.
    private(set) var names: [String] = []
    /// A sentence about each member that is left out.
    private(set) var problems: [String] = []
    private var connections: [String: OperatorConnection] = [:]
    private var nextPingAt = pingInterval.deadline

    /// Connects to the members that the seeds know, or to the members of this host and their peers.
    init(of client: ClientConfiguration, logger: Logger) throws {
        let local = ClientAddress.all(in: client.cluster).map(\.node)
        var places =
            client.seeds.isEmpty
            ? local.map(OperatorConnection.Place.local) : client.seeds.map(OperatorConnection.Place.remote)
        var tried: Set<OperatorConnection.Place> = []
        var refusal: (any Error)?
        while let place = places.first(where: { !tried.contains($0) }) {
            tried.insert(place)
            do {
                let connection = try OperatorConnection(to: place, as: client, logger: logger)
                let hosts = connection.members.filter(\.role.hosts)
                names = Set(names + hosts.map(\.name)).sorted()
                if names.contains(connection.name) { connections[connection.name] = connection }
                places += hosts.filter { connections[$0.name] == nil }.compactMap(\.address).map(
                    OperatorConnection.Place.remote)
                if connections.count == names.count { break }
            } catch {
                problems.append((error as? LockstepError)?.message ?? "\(error)")
                if (error as? LockstepError)?.code != .noAnswer { refusal = error }
            }
        }
        guard connections.isEmpty else { return }
        guard !tried.isEmpty else {
            throw LockstepError(
                .invalidConfiguration,
                "No member of \"\(client.cluster)\" takes local clients of this user. Name the settings of a node in LOCKSTEP_SETTINGS_FILE, or set LOCKSTEP_SEEDS and the credentials of an operator."
            )
        }
        throw refusal ?? interruption("No member answers.")
    }

    func survey() throws -> [String: BackupSurvey] {
        try askAll(.survey).compactMapValues { if case .survey(let survey) = $0 { survey } else { nil } }
    }

    func pin() throws -> [String: PinnedHistories] {
        try askAll(.pin).compactMapValues { if case .pinned(let histories) = $0 { histories } else { nil } }
    }

    /// Lets the other members free their files.
    func keep(only names: Set<String>) { connections = connections.filter { names.contains($0.key) } }

    func read(_ bytes: Range<Int>, of file: String, at name: String) throws -> [UInt8] {
        if now() >= nextPingAt {
            nextPingAt = Self.pingInterval.deadline
            // The next read from a member that has failed reports that failure.
            connections = connections.filter { $0.key == name || (try? $0.value.ping()) != nil }
        }
        guard
            case .piece(let piece) = try ask(
                name, .read(file: file, offset: bytes.lowerBound, count: bytes.count), within: Self.readTimeout)
        else {
            throw interruption("The copy from \"\(name)\" has ended.")
        }
        return piece
    }

    func interruption(_ sentence: String) -> Interruption {
        Interruption(reason: ([sentence] + problems).joined(separator: " "))
    }

    private func askAll(_ request: BackupRequest) throws -> [String: BackupReply] {
        var replies: [String: BackupReply] = [:]
        for name in connections.keys { replies[name] = try ask(name, request, within: AdminCommand.timeout) }
        guard !replies.isEmpty else { throw interruption("No member can take part.") }
        return replies
    }

    /// Returns nil if the member is left out.
    private func ask(_ name: String, _ request: BackupRequest, within timeout: Duration) throws -> BackupReply? {
        do {
            let reply = try connections[name]?.ask(request, within: timeout)
            guard case .refusal(let reason) = reply else { return reply }
            problems.append("\"\(name)\" refuses: \(reason)")
        } catch let error as LockstepError where error.code == .noAnswer {
            problems.append(error.message)
        }
        connections[name] = nil
        return nil
    }
}
