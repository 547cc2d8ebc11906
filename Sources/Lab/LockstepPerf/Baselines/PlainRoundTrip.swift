import CLockstep
import LockstepConsole
import LockstepProcessCluster

/// Measures one request and its answer on a plain TCP connection: the first member asks, and the second echoes.
struct PlainRoundTrip {
    let words: BenchmarkWords
    let messageSize: Int
    /// The host of the first member.
    let host: String?

    /// Asks or answers for a time, and returns the histogram with the times that this member has measured.
    func run(part: UInt64, nanoseconds: Int64, into before: LatencyHistogram) throws -> LatencyHistogram {
        var histogram = before
        var message = [UInt8](repeating: 0, count: messageSize)
        try message.withUnsafeMutableBytes { message in
            switch words.memory.rank {
            case 0: try ask(part, with: message, nanoseconds: nanoseconds, &histogram)
            case 1: try answer(part, with: message)
            default: words.startTogether(part)
            }
        }
        return histogram
    }

    private func ask(
        _ part: UInt64, with message: UnsafeMutableRawBufferPointer, nanoseconds: Int64,
        _ histogram: inout LatencyHistogram
    ) throws {
        let socket = try words.startConnected(part, at: host)
        var now = lockstep_monotonic_ns()
        let deadline = now + nanoseconds
        while now < deadline {
            let start = now
            try socket.send(UnsafeRawBufferPointer(message))
            guard try socket.receive(into: message) == message.count else {
                throw ProgramFailure("The second member closed the plain connection early. See what it has said.")
            }
            now = lockstep_monotonic_ns()
            histogram.record(UInt64(now - start))
        }
        try socket.finish()
    }

    private func answer(_ part: UInt64, with message: UnsafeMutableRawBufferPointer) throws {
        let socket = try words.startConnected(part, at: host)
        while try socket.receive(into: message) == message.count { try socket.send(UnsafeRawBufferPointer(message)) }
    }
}
