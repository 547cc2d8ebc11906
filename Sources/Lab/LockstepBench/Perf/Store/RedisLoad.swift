import Glibc
import Lockstep
import LockstepConsole
import LockstepFleet

/// Connections to a server of the Redis protocol, each of which sends a batch of commands and waits for all its replies.
struct RedisLoad {
    /// Commands in the Redis protocol, with the number of lines that their replies have.
    struct Batch {
        private(set) var bytes: [UInt8] = []
        private(set) var lines = 0

        init(_ commands: [[String]] = [], linesEach: Int = 1) { for words in commands { add(words, lines: linesEach) } }

        mutating func add(_ words: [String], lines: Int = 1) {
            bytes += words.reduce("*\(words.count)\r\n") { $0 + "$\($1.utf8.count)\r\n\($1)\r\n" }.utf8
            self.lines += lines
        }
    }

    private final class Connection {
        let socket: PlainSocket

        init(to server: NodeAddress) throws { socket = try PlainSocket.connected(to: server) }
    }

    private let connections: [Connection]

    /// Connects as soon as the server listens.
    init(_ server: NodeAddress, connections: Int = 1) throws {
        let deadline = ContinuousClock.now + PerfLimits.answer
        while (try? Connection(to: server)) == nil, .now < deadline, Interruption.signal == nil { usleep(20_000) }
        self.connections = try (0..<connections).map { _ in try Connection(to: server) }
    }

    /// Sends the batches that `next` returns, until that returns nil, and returns the time of each batch in nanoseconds.
    @discardableResult
    func run(_ next: () -> Batch?) throws -> [UInt64] {
        var events = connections.map { pollfd(fd: $0.socket.descriptor, events: Int16(POLLIN), revents: 0) }
        var awaited = connections.map { _ in (lines: 0, start: now()) }
        var times = [UInt64]()
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        func send(on index: Int) throws {
            guard let batch = next() else { return events[index].fd = -1 }
            awaited[index] = (batch.lines, now())
            try batch.bytes.withUnsafeBytes { try connections[index].socket.send($0) }
        }
        for index in connections.indices { try send(on: index) }
        while events.contains(where: { $0.fd >= 0 }) {
            let ready = poll(&events, nfds_t(events.count), Int32(PerfLimits.answer / .milliseconds(1)))
            if let signal = Interruption.signal { throw ProgramExit(signal: signal) }
            guard ready != 0 else { throw ProgramFailure("A server did not answer within \(PerfLimits.answer).") }
            for index in connections.indices where events[index].revents != 0 {
                let replies = buffer[..<max(0, read(events[index].fd, &buffer, buffer.count))]
                // No key or value has a minus, so that marks an error or a missing value.
                guard !replies.isEmpty, !replies.contains(UInt8(ascii: "-")) else {
                    throw ProgramFailure("A server has failed: \(String(decoding: replies.prefix(200), as: UTF8.self))")
                }
                awaited[index].lines -= replies.count { $0 == 10 }
                guard awaited[index].lines == 0 else { continue }
                times.append(UInt64(now() - awaited[index].start))
                try send(on: index)
            }
        }
        return times
    }

    /// Sends each batch once.
    func run(_ batches: some Sequence<Batch>) throws {
        var iterator = batches.makeIterator()
        try run { iterator.next() }
    }

    /// Sends the batches in turn as long as `goesOn` returns true, and returns the time of each.
    func run(_ batches: [Batch], while goesOn: () -> Bool) throws -> [UInt64] {
        var count = 0
        return try run {
            count += 1
            return goesOn() ? batches[count % batches.count] : nil
        }
    }
}
