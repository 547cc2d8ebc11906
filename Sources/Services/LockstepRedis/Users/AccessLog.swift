import Lockstep
import LockstepStore

/// The latest refusals of one node, for `ACL LOG`.
struct AccessLog {
    private static let entriesMax = 128
    /// The milliseconds within which equal refusals share an entry, as in Redis.
    private static let groupingTime = 60_000

    struct Refusal: Equatable {
        let reason: String
        let context: String
        let object: String
        let user: String
    }

    private struct Entry {
        let refusal: Refusal
        let id: Int
        let created: Int
        var updated = 0
        var count = 0
        var client = ""
    }

    /// The number of refusals for each reason.
    private(set) var counts: [String: Int] = [:]
    /// Latest first.
    private var entries: [Entry] = []
    private var nextID = 0

    mutating func add(_ refusal: Refusal, of client: String) {
        let now = Timestamp.present.milliseconds
        let index = entries.firstIndex { $0.refusal == refusal && now < $0.updated + Self.groupingTime }
        var entry = index.map { entries.remove(at: $0) } ?? Entry(refusal: refusal, id: nextID, created: now)
        if index == nil { nextID += 1 }
        entry.updated = now
        entry.count += 1
        entry.client = client
        entries = [entry] + entries.prefix(Self.entriesMax - 1)
        counts[refusal.reason, default: 0] += 1
    }

    mutating func answer(_ arguments: inout Arguments, to reply: inout Reply) throws(CommandError) {
        guard !arguments.accept("RESET") else {
            entries = []
            return reply.ok()
        }
        let chosen = entries.prefix(arguments.isEmpty ? 10 : max(0, try arguments.integer()))
        reply.array(chosen.count)
        for entry in chosen {
            reply.map(10)
            reply.field("count", number: entry.count)
            reply.field("reason", ByteString(entry.refusal.reason))
            reply.field("context", ByteString(entry.refusal.context))
            reply.field("object", ByteString(entry.refusal.object))
            reply.field("username", ByteString(entry.refusal.user))
            reply.string("age-seconds")
            reply.score(Double(Timestamp.present.milliseconds - entry.updated) / 1000)
            reply.field("client-info", ByteString(entry.client))
            reply.field("entry-id", number: entry.id)
            reply.field("timestamp-created", number: entry.created)
            reply.field("timestamp-last-updated", number: entry.updated)
        }
    }
}
