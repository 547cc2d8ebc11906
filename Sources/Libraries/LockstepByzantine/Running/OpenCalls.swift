import Lockstep
import NIOCore
import Synchronization

/// The requests that this process has under way. A later request of a key would keep an earlier request from ever running.
enum RequestNumbers {
    private static let state = Mutex((last: UInt64(0), busy: Set<[UInt8]>()))

    /// Returns the number of a request: the microseconds of the wall clock, and always more than the last number.
    static func begin(for client: [UInt8], in parameters: CommitteeParameters) throws -> UInt64 {
        try state.withLock { state in
            guard state.busy.insert(parameters.domain + client).inserted else {
                throw ByzantineError(
                    .notSent, "The key has another request under way. Wait for its reply, or use another key.")
            }
            state.last = max(state.last + 1, UInt64(clamping: Timestamp.present.nanoseconds / 1000))
            return state.last
        }
    }

    static func end(for client: [UInt8], in parameters: CommitteeParameters) {
        state.withLock { _ = $0.busy.remove(parameters.domain + client) }
    }
}

/// A client's connections, and its requests that have no reply yet. It belongs to its event loop.
final class OpenCalls {
    private struct Call {
        var tally: Tally
        let key: PrivateKey
        let frames: [[UInt8]]
        let deadline: Int64
        let promise: EventLoopPromise<[UInt8]?>
        var sentAt = LocalClock.now
        /// The time until the request is sent again.
        var pause: Int64 = 1_000_000_000

        func send(through dialer: Dialer) {
            dialer.prove(key)
            dialer.connection?.send(frames)
        }
    }

    private static let pauseMax: Int64 = 4_000_000_000
    private static let closed = ByzantineError(.closed, "The client is closed. Create a new client.")

    private let committee: Committee
    private let parameters: CommitteeParameters
    private let validator: Validator
    private var dialers: [Dialer] = []
    /// The calls, by the keys of their clients.
    private var calls: [[UInt8]: Call] = [:]
    /// Nil once the client is closed.
    private var timer: RepeatedTask?

    init(_ committee: Committee, on loop: any EventLoop) {
        parameters = CommitteeParameters(committee)
        self.committee = committee
        validator = Validator(parameters)
        dialers = committee.parties.indices.map { index in
            let dialer = Dialer(to: index, of: committee, parameters, on: loop) { [weak self] message in
                if case .answer(let answer) = message { self?.receive(answer) }
            }
            dialer.onOpen = { [weak self] dialer in
                for call in self?.calls.values ?? [:].values { call.send(through: dialer) }
            }
            return dialer
        }
        let bound = NIOLoopBound(self, eventLoop: loop)
        timer = loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(100)) { _ in bound.value.tick() }
    }

    func begin(_ request: SignedRequest, of key: PrivateKey, deadline: Int64, _ promise: EventLoopPromise<[UInt8]?>) {
        guard timer != nil else { return promise.fail(Self.closed) }
        let call = Call(
            tally: Tally(request), key: key, frames: Frame.encode(.request(request)), deadline: deadline,
            promise: promise)
        calls[request.client] = call
        dialers.forEach(call.send)
    }

    func cancel(_ request: SignedRequest) {
        guard calls[request.client]?.tally.request.number == request.number else { return }
        calls.removeValue(forKey: request.client)?.promise.fail(CancellationError())
    }

    private func receive(_ answer: Answer) {
        guard calls[answer.client]?.tally.digest == answer.request, validator.accepts(.answer(answer)),
            calls[answer.client]?.tally.add(answer, parameters) == true
        else { return }
        calls.removeValue(forKey: answer.client)?.promise.succeed(answer.reply)
    }

    private func tick() {
        for dialer in dialers { dialer.tend() }
        for (client, call) in calls {
            if LocalClock.now >= call.deadline {
                calls.removeValue(forKey: client)?.promise.fail(timeout(of: call))
            } else if LocalClock.now >= call.sentAt + call.pause {
                calls[client]?.sentAt = LocalClock.now
                calls[client]?.pause = min(2 * call.pause, Self.pauseMax)
                for dialer in dialers where dialer.connection?.isCongested == false {
                    call.send(through: dialer)
                }
            }
        }
    }

    private func timeout(of call: Call) -> ByzantineError {
        let absent = zip(committee.parties, dialers).filter { $1.connection == nil }.map(\.0.name)
        let cause =
            absent.count > parameters.tolerance
            ? "The parties \(absent.joined(separator: ", ")) cannot be reached. Start them, or repair the network."
            : "Check that the parties reach each other and have this committee, and that no process with a later clock has used the key."
        return ByzantineError(
            .timedOut,
            """
            \(call.tally.replies.count) parties have answered by the deadline, and \(parameters.tolerance + 1) equal answers are needed. The request \
            may have run. \(cause)
            """)
    }

    func close() {
        timer.take()?.cancel()
        for dialer in dialers { dialer.close() }
        for call in exchange(&calls, with: [:]).values { call.promise.fail(Self.closed) }
    }
}
