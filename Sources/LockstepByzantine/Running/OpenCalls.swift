import CLockstep
import Lockstep
import NIOCore
import Synchronization

/// The numbers of this process's requests: the microseconds of the wall clock, and always more than the last number.
enum RequestNumbers {
    private static let last = Mutex<UInt64>(0)

    static func next() -> UInt64 {
        last.withLock { last in
            last = max(last + 1, UInt64(clamping: lockstep_realtime_ns() / 1000))
            return last
        }
    }
}

/// A client's connections, and its requests that have no reply yet. It belongs to its event loop.
final class OpenCalls {
    private struct Call {
        var tally: Tally
        let bytes: [UInt8]
        let deadline: Int64
        let promise: EventLoopPromise<[UInt8]?>
        var sentAt = now()
    }

    private static let resendInterval: Int64 = 1_000_000_000
    private static let closed = ByzantineError(.closed, "The client is closed. Create a new client.")

    private let committee: Committee
    private let rules: Constitution
    private let validator: Validator
    private var dialers: [Dialer] = []
    /// The calls, by the keys of their clients.
    private var calls: [[UInt8]: Call] = [:]
    /// Nil once the client is closed.
    private var timer: RepeatedTask?

    init(_ committee: Committee, on loop: any EventLoop) {
        (self.committee, rules) = (committee, Constitution(committee))
        validator = Validator(rules)
        dialers = committee.parties.map { party in
            let dialer = Dialer(party.addresses, on: loop) { [weak self] message, _ in
                if case .answer(let answer) = message { self?.receive(answer) }
            }
            dialer.onOpen = { [weak self, weak dialer] in
                for call in self?.calls.values ?? [:].values { dialer?.connection?.send(call.bytes) }
            }
            return dialer
        }
        let bound = NIOLoopBound(self, eventLoop: loop)
        timer = loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(100)) { _ in bound.value.tick() }
    }

    func begin(_ request: SignedRequest, deadline: Int64, _ promise: EventLoopPromise<[UInt8]?>) {
        guard timer != nil else { return promise.fail(Self.closed) }
        guard calls[request.client] == nil, let bytes = try? WireWriter.bytes(of: Message.request(request)) else {
            return promise.fail(
                ByzantineError(
                    .notSent, "The key has another request under way. Wait for its reply, or use another key."))
        }
        calls[request.client] = Call(tally: Tally(request), bytes: bytes, deadline: deadline, promise: promise)
        for dialer in dialers { dialer.connection?.send(bytes) }
    }

    func cancel(_ request: SignedRequest) {
        guard calls[request.client]?.tally.request.number == request.number else { return }
        calls.removeValue(forKey: request.client)?.promise.fail(CancellationError())
    }

    private func receive(_ answer: Answer) {
        guard calls[answer.client]?.tally.digest == answer.request, validator.accepts(.answer(answer)),
            calls[answer.client]?.tally.add(answer, by: rules) == true
        else { return }
        calls.removeValue(forKey: answer.client)?.promise.succeed(answer.reply)
    }

    private func tick() {
        for dialer in dialers { dialer.tend() }
        for (client, call) in calls {
            if now() >= call.deadline {
                calls.removeValue(forKey: client)?.promise.fail(timeout(of: call))
            } else if now() >= call.sentAt + Self.resendInterval {
                calls[client]?.sentAt = now()
                for dialer in dialers where dialer.connection?.isCongested == false {
                    dialer.connection?.send(call.bytes)
                }
            }
        }
    }

    private func timeout(of call: Call) -> ByzantineError {
        let absent = zip(committee.parties, dialers).filter { $1.connection == nil }.map(\.0.name)
        let cause =
            absent.count > rules.tolerance
            ? "The parties \(absent.joined(separator: ", ")) cannot be reached. Start them, or repair the network."
            : "Check that the parties reach each other and have this committee, and that no process with a later clock has used the key."
        return ByzantineError(
            .timedOut,
            """
            \(call.tally.replies.count) parties have answered by the deadline, and \(rules.tolerance + 1) equal answers are needed. The request \
            may have run. \(cause)
            """)
    }

    func close() {
        timer.take()?.cancel()
        for dialer in dialers { dialer.close() }
        for call in exchange(&calls, with: [:]).values { call.promise.fail(Self.closed) }
    }
}
