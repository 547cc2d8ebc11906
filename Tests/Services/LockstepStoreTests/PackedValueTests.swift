import LockstepShards
import LockstepTesting
import Testing

@testable import LockstepStore

@Suite("The packed forms of values")
struct PackedValueTests {
    @Test("The entries of a stream behave, hash and encode as a sorted map does")
    func streams() throws {
        var random = SeededRandom(seed: 1)
        var entries = StreamEntries()
        var model = ReplicatedSortedMap<StreamID, StreamFields>()
        func check(_ id: StreamID) {
            #expect(
                entries.digest == model.digest && entries.rank(of: id) == model.rank(of: id) && entries[id] == model[id]
            )
        }
        for step in 0..<4000 {
            let time = [UInt64(step), random.next() % 900, random.next()][step % 3]
            let id = StreamID(time: time, sequence: step % 7 == 0 ? .max : 0)
            let value = ByteString([UInt8](repeating: 1, count: step % 97 == 0 ? 3000 : step % 40))
            let fields: StreamFields? = step % 5 == 0 ? nil : [step % 11 == 0 ? "other" : "usual", value]
            entries[id] = fields
            model[id] = fields
            check(id)
        }
        let bytes = try WireWriter.bytes(of: model)
        #expect(try WireWriter.bytes(of: entries) == bytes)
        #expect(try (WireReader.value(in: bytes) as StreamEntries).elementsEqual(model, by: ==))
        for id in model.keys.shuffled(using: &random) {
            #expect(entries.removeValue(forKey: id) == model.removeValue(forKey: id))
            check(id)
        }
        #expect(entries.isEmpty)
    }

    @Test(
        "A set keeps its encoding and its digest in an entry",
        arguments: [["1", "-7", "\(Int.min)", "\(Int.max)"], ["1", "01", "-0"], []])
    func sets(members: [String]) throws {
        let set = SetValue(members.map { ByteString($0) })
        #expect(try WireWriter.bytes(of: Packed(set)) == WireWriter.bytes(of: set))
        #expect(Packed(set).contents.digest == set.digest)
    }

    @Test("A value takes one word of its entry")
    func size() { #expect(MemoryLayout<Value>.size == 8) }
}
