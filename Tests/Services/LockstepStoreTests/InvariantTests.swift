import LockstepShards
import Testing

@testable import LockstepStore

@Suite("The invariants of the store")
struct InvariantTests {
    private let key = Key("key", in: 0)

    /// Returns the violation in a keyspace with one key; nil if there is none.
    private func violation(of value: Value, deadline: Int = 0, scheduledAt scheduled: Int? = nil) -> String? {
        let keys = Keyspace()
        keys.state.databases[key.database][key.name] = Entry(value: value, version: 1, deadline: deadline)
        keys.state.agenda[key] = scheduled
        do {
            try keys.checkInvariants(ofKeysWhere: { _ in true })
            return nil
        } catch {
            return error.description
        }
    }

    @Test("A key that would stay in memory after its deadline is noticed")
    func unscheduledExpiry() {
        #expect(violation(of: Value("text"), deadline: 100, scheduledAt: 100) == nil)
        #expect(violation(of: Value("text"), deadline: 100, scheduledAt: 101)?.contains("no sweep") == true)
        #expect(violation(of: Value("text"), deadline: 100)?.contains("no sweep") == true)
    }

    @Test("A key that outlives the last element of its list is noticed")
    func emptyContainer() {
        #expect(violation(of: .list(ListValue(["element"] as [ByteString]))) == nil)
        #expect(violation(of: .list(ListValue([] as [ByteString])))?.contains("empty list") == true)
    }

    @Test("A pending entry that no consumer has is noticed")
    func orphanedPendingEntry() {
        var group = ConsumerGroup(lastID: .min)
        group.note("consumer", at: 0)
        group.assign(.min, ConsumerGroup.Pending(consumer: "consumer", time: 0, deliveries: 1), at: 0)
        var stream = Stream()
        stream.groups["group"] = group
        #expect(violation(of: .stream(stream)) == nil)
        stream.groups["group"]?.consumers["consumer"] = nil
        #expect(violation(of: .stream(stream))?.contains("pending entries differ") == true)
    }
}
