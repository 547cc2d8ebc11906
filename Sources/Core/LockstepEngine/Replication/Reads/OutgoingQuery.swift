/// A query, and the reply that its caller waits for.
package struct OutgoingQuery: Sendable {
    package let content: Content
    package var way: QueryWay
    /// The caller's deadline, in nanoseconds of the monotonic clock.
    package let deadline: Int64
    package let reply: PendingReply

    package init(content: Content, way: QueryWay, deadline: Int64, reply: PendingReply) {
        self.content = content
        self.way = way
        self.deadline = deadline
        self.reply = reply
    }

    package enum Content {
        /// A query, encoded like a message.
        case call([UInt8])
        /// A waiter that checks the state once, and again after every change.
        case wait(StateWaiter)
        /// A query that a member has sent to this member alone.
        case asked(MemberCall)
        /// No query: the caller only waits until the replica can be asked.
        case nothing
    }
}

/// Queries that take no position in the order, held until this replica has executed the updates that they must see.
package struct UnorderedQueries {
    private var queries: [(position: UInt64, query: OutgoingQuery)] = []

    var isEmpty: Bool { queries.isEmpty }

    /// Adds queries. Unless local, they must see all positions below `received`, which include every message that any
    /// member has delivered.
    mutating func add(_ added: [OutgoingQuery], received: UInt64) {
        for query in added { queries.append((query.way == .local ? 0 : received, query)) }
    }

    /// Adds queries that may be answered from the state as it is.
    mutating func add(ready added: [OutgoingQuery]) { queries += added.map { (0, $0) } }

    func allSatisfy(_ condition: (OutgoingQuery) -> Bool) -> Bool { queries.allSatisfy { condition($0.query) } }

    /// Takes the queries that need no message at or after position `delivered`.
    mutating func take(below delivered: UInt64) -> [OutgoingQuery] {
        let ready = queries.filter { $0.position <= delivered }.map(\.query)
        queries.removeAll { $0.position <= delivered }
        return ready
    }

    /// Takes the leased queries, whatever their positions are.
    mutating func takeLeased() -> [OutgoingQuery] {
        defer { queries.removeAll { $0.query.way == .leased } }
        return queries.compactMap { $0.query.way == .leased ? $0.query : nil }
    }

    mutating func takeAll() -> [OutgoingQuery] { take(below: .max) }

    mutating func forgetAnswered() { queries.removeAll(where: \.query.reply.isAnswered) }
}
