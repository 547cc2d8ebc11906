import Lockstep
import LockstepStore
import NIOCore

// Notes the commands that have run, for `INFO`, `SLOWLOG`, `MONITOR` and eviction.
extension Session {
    /// The most bytes of a word that a monitor sees. The node formats them on the thread of all its clients.
    private static let monitoredBytesMax = 64 << 10

    /// The nanoseconds since the present commands have begun.
    var elapsed: Int { Int((NIODeadline.now() - commandStart).nanoseconds) }

    /// Notes one of `count` commands for which the client has waited some nanoseconds together.
    func noteRun(_ command: Command, _ words: [ByteString], wait: Int, among count: Int = 1) {
        let share = command.awaits == nil ? wait / count : 0
        let counters = server.statistics.counters(of: command, words)
        counters.calls += 1
        counters.nanoseconds += share
        if wait / 1000 >= server.slowLog.threshold { logIfSlow(command, words, wait: wait, share: share) }
        if !server.monitors.isEmpty { tellMonitors(of: command, words) }
        if server.evictor.tracksUses, touchesKeys, !command.flags.contains(.grow) {
            for key in command.keys(in: words) { server.evictor.noteUse(of: key) }
        }
    }

    /// Logs a command by its running time on this node's replica, so that the commands that have only waited for it stay out of the log.
    private func logIfSlow(_ command: Command, _ words: [ByteString], wait: Int, share: Int) {
        guard command.name != "exec" else { return }
        var nanoseconds = share
        let dispatcher = server.dispatcher
        if !command.flags.contains(.atNode),
            case .shard(let shard) = dispatcher.route(for: command.positions(in: words)),
            dispatcher.localShards.contains(shard)
        {
            nanoseconds =
                server.namespace.statistics.takeRunningTime(of: words, atMost: wait)
                ?? min(share, ReplicaStatistics.notedNanoseconds - 1)
        } else if command.flags.contains(.atNode), command.name != "save", command.name != "function" {
            // The other commands of a node are slow only while they wait for the cluster.
            nanoseconds = min(share, ReplicaStatistics.notedNanoseconds - 1)
        }
        guard nanoseconds / 1000 >= server.slowLog.threshold else { return }
        server.slowLog.add(
            Self.redacted(words, of: command), microseconds: nanoseconds / 1000, address: address,
            clientName: labels["name"] ?? "")
    }

    private static func redacted(_ words: [ByteString], of command: Command) -> [ByteString] {
        let shownCount =
            switch command.fullName(in: words) {
            case "auth": 1
            case "hello", "acl|setuser", "acl|getuser", "acl|deluser", "acl|dryrun": 2
            case "config|set"
            where words.contains { word in ["pass", "auth"].contains { word.excerpt.lowercased().contains($0) } }: 3
            default: words.count
            }
        return words.enumerated().map { $0 < shownCount ? $1 : "(redacted)" }
    }

    private func tellMonitors(of command: Command, _ words: [ByteString]) {
        guard !CommandCategory.admin.contains(command.fullName(in: words), of: command) else { return }
        let (seconds, microseconds) = (Timestamp.present.nanoseconds / 1000).quotientAndRemainder(dividingBy: 1_000_000)
        var line = "\(seconds).\(String(1_000_000 + microseconds).dropFirst()) [\(database) \(address)]"
        for word in Self.redacted(words, of: command) {
            line += " \"\(word.escaped(bytesMax: Self.monitoredBytesMax))\""
        }
        for monitor in server.monitors.values { server.subscribers.send(line: line, to: monitor) }
    }
}
