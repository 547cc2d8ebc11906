import Lockstep

/// Locks that expire.
@Replicated
distributed actor Locks {
    private(set) var holders: [String: String] = [:]
    private var expired: [String] = []
    private var times: [Duration] = []

    distributed func take(_ lock: String, for holder: String, milliseconds: Int) {
        let now = context.now
        timer(lock, after: .milliseconds(milliseconds)).expire(lock, since: now)
        holders[lock] = holder
    }

    @discardableResult
    distributed func release(_ lock: String) -> Bool {
        holders[lock] = nil
        return cancelTimer(lock)
    }

    distributed func expire(_ lock: String, since start: Timestamp) {
        holders[lock] = nil
        expired.append(lock)
        times.append(context.now - start)
    }

    /// Leaves many timers at once, the last one first.
    distributed func takeMany(_ count: Int, milliseconds: Int) {
        let now = context.now
        for number in (0..<count).reversed() {
            timer(after: .milliseconds(milliseconds) + .microseconds(number)).expire("\(number)", since: now)
        }
    }

    distributed func chain(_ left: Int) {
        expired.append("\(left)")
        if left > 0 { timer(after: .zero).chain(left - 1) }
    }

    distributed func throwLater() { timer(after: .zero).throwNow() }

    distributed func throwNow() throws {
        expired.append("thrown")
        throw CancellationError()
    }

    @Query
    distributed func allExpired() -> [String] { expired }

    @Query
    distributed func delays() -> [Duration] { times }
}

/// A till that books every sale in a ledger, and sends a receipt.
@Replicated
distributed actor Till {
    enum Effect: Codable, Sendable, Hashable {
        case receipt(number: Int)
    }

    private var books: GroupID = "books"
    private var failures: [String] = []

    distributed func sell(_ amount: Int) { call(Books.Handle(named: books)).post(amount) }

    distributed func sellMany(_ count: Int) {
        for number in 0..<count { call(Books.Handle(named: books)).post(number) }
    }

    distributed func sell(list amounts: [Int]) { call(Books.Handle(named: books)).post(list: amounts) }

    distributed func sendReceipt(_ number: Int) -> EffectID { perform(.receipt(number: number)) }

    distributed func use(_ name: String) { books = GroupID(name) }

    /// How many of so many receipts there is room for.
    distributed func send(receipts count: Int) -> Int {
        for number in 0..<count {
            guard (try? checkingLimits({ perform(.receipt(number: number)) })) != nil else { return number }
        }
        return count
    }

    func effectFailed(_ failure: EffectFailure) { failures.append(failure.reason) }

    @Query
    distributed func allFailures() -> [String] { failures }
}

struct NegativeAmount: Error {}

/// The record of a till's sales.
@Replicated
distributed actor Books {
    private var posted: [Int] = []

    distributed func post(_ amount: Int) throws {
        posted.append(amount)
        if amount < 0 { throw NegativeAmount() }
    }

    distributed func post(list amounts: [Int]) { posted += amounts }

    @Query
    distributed func all() -> [Int] { posted }
}
