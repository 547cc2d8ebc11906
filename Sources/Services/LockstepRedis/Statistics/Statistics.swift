import LockstepStore

/// The counters of one node's clients, since its start or since `CONFIG RESETSTAT`.
@RedisLoop
final class Statistics {
    final class OfCommand {
        @exclusivity(unchecked) var calls = 0
        /// The time for which the clients have waited. The commands of a pipeline share their time.
        @exclusivity(unchecked) var nanoseconds = 0
        var rejectedCalls = 0
        var failedCalls = 0
    }

    /// The most kinds of errors that are told apart, as in Valkey. A script can make up any number.
    private static let errorCodesMax = 128

    private(set) var commands: [String: OfCommand] = [:]
    private(set) var errors: [String: Int] = [:]
    @exclusivity(unchecked) private(set) var hits = 0
    @exclusivity(unchecked) private(set) var misses = 0
    var rejectedConnections = 0
    /// The last result. Most clients repeat their commands, and a comparison is cheaper than a hash.
    @exclusivity(unchecked) private var last: (command: Command, counters: OfCommand)?

    private func counters(named name: String) -> OfCommand {
        if let known = commands[name] { return known }
        let new = OfCommand()
        commands[name] = new
        return new
    }

    func counters(of command: Command, _ words: [ByteString]) -> OfCommand {
        if let last, last.command === command { return last.counters }
        let counters = counters(named: command.fullName(in: words))
        if command.subcommands.isEmpty { last = (command, counters) }
        return counters
    }

    func note(_ error: CommandError, times: Int = 1) {
        noteError(String(error.text.prefix { $0 != " " }), times: times)
    }

    private func noteError(_ code: String, times: Int) {
        let isKept =
            errors[code] != nil
            || errors.count < Self.errorCodesMax && code.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
        errors[isKept ? code : "ERRORSTATS_OVERFLOW", default: 0] += times
    }

    func note(_ response: Response) {
        hits += response.hits ?? 0
        misses += response.misses ?? 0
        guard let failures = response.failures else { return }
        for failure in failures {
            counters(named: failure.command).failedCalls += 1
            noteError(failure.code, times: 1)
        }
    }
}
