import Foundation
import LockstepCoreTesting
import Synchronization
import Testing

@testable import Lockstep
@testable import LockstepCollections

@Suite("Replicated maps and sets")
struct MapTests {
    /// Grows and shrinks a map at random, and compares it and its earlier copies with dictionaries.
    private func compareWithDictionary<Map: ReplicatedMapProtocol<Int, Int>>(_: Map.Type, check: (Map) -> Void) {
        var random = SeededRandom(seed: 1)
        var map = Map()
        var model = [Int: Int]()
        var copies: [(Map, [Int: Int])] = []
        for step in 0..<12_000 {
            let key = step < 8000 ? Int.random(in: 0..<2500, using: &random) : step % 2500
            switch step < 8000 ? Int.random(in: 0..<8, using: &random) : step % 2 {
            case 0: #expect(map.removeValue(forKey: key) == model.removeValue(forKey: key))
            case 1:
                map[key] = nil
                model[key] = nil
            case 2:
                map[key]? += 1
                model[key]? += 1
            default: #expect(map.updateValue(step, forKey: key) == model.updateValue(step, forKey: key))
            }
            #expect(map[key] == model[key] && map.count == model.count)
            if step % 1000 == 0 { copies.append((map, model)) }
        }
        #expect(map.isEmpty && map.digest == 0 && copies.contains { $0.0.count > 1100 })
        for (map, model) in copies {
            check(map)
            #expect(Dictionary(uniqueKeysWithValues: map.map { ($0.key, $0.value) }) == model)
            let rebuilt = Map(model)
            #expect(rebuilt.elementsEqual(map, by: ==) && rebuilt.digest == map.digest)
            #expect(map.indices.map { map[$0].key } == Array(map.keys))
        }
    }

    @Test("A map behaves as a dictionary, and its order and its hash do not depend on its history")
    func map() { compareWithDictionary(ReplicatedMap<Int, Int>.self) { $0.entries.tree.checkStructure() } }

    @Test(
        "A value that is set after its key was found reaches that key, although other keys have come meanwhile",
        arguments: [0, 1, 200])
    func setAfterFinding(newKeys: Int) {
        var map = ReplicatedMap<Int, Int>()
        for key in 1000..<1500 { map[key, digest: UInt64(key)] = key }
        for key in [1000, 1499, 2000] {
            let finding = map.find(key, digest: UInt64(key)).finding
            for other in 0..<newKeys { map[other + key / 4, digest: UInt64(other + key / 4)] = 0 }
            var expected = map
            expected[key, digest: UInt64(key)] = -1
            map.set(-1, for: key, digest: UInt64(key), after: finding)
            #expect(map.find(key, digest: UInt64(key)).value == -1)
            #expect(map.digest == expected.digest && map.count == expected.count)
        }
    }

    @Test("A sorted map behaves as a dictionary whose keys ascend")
    func sortedMap() {
        compareWithDictionary(ReplicatedSortedMap<Int, Int>.self) { map in
            map.entries.tree.checkStructure()
            #expect(Array(map.keys) == map.keys.sorted())
        }
    }

    @Test("Every key of every size can be removed, added and ranked, and a copy stays as it was", arguments: sizes)
    func everyPosition(size: Int) {
        let map = ReplicatedSortedMap((0..<size).map { (key: 2 * $0, value: $0) })
        for key in stride(from: -1, through: 2 * size, by: size > 100 ? 157 : 1) {
            var changed = map
            let isPresent = map[key] != nil
            if isPresent { changed[key] = nil } else { changed[key, default: 7] += 1 }
            changed.entries.tree.checkStructure()
            #expect(changed.count == size + (isPresent ? -1 : 1) && changed[key] == (isPresent ? nil : 8))
            #expect(changed.digest != map.digest)
            changed[key] = map[key]
            #expect(changed == map && changed.digest == map.digest)
            #expect(map.rank(of: key) == (key + 1) / 2 && (!isPresent || map[rank: key / 2].key == key))
            let all = Array(map.keys)
            #expect(map[key..<key + 4].map(\.key) == all.filter((key..<key + 4).contains))
            #expect(map[key...key + 4].map(\.key) == all.filter((key...key + 4).contains))
            #expect(map[key...].count + map[..<key].count == size && map[...key].count == map.rank(of: key + 1))
        }
    }

    @Test("The operations of sets agree with those of `Set`, for all pairs of small sets")
    func setAlgebra() {
        let models = (0..<16).map { bits in Set((0..<4).filter { bits >> $0 & 1 == 1 }) }
        for one in models {
            for other in models {
                let left = ReplicatedSet(one)
                let right = ReplicatedSet(other)
                #expect(left.union(right) == ReplicatedSet(one.union(other)))
                #expect(left.intersection(right) == ReplicatedSet(one.intersection(other)))
                #expect(left.subtracting(right) == ReplicatedSet(one.subtracting(other)))
                #expect(left.symmetricDifference(right) == ReplicatedSet(one.symmetricDifference(other)))
                #expect(left.isSubset(of: right) == one.isSubset(of: other) && (left == right) == (one == other))
                #expect(Set(left) == one && (left.digest == right.digest) == (one == other))
            }
        }
    }

    @Test("NaN is one key of a sorted map, after all others, and hides no other key")
    func unorderedKey() {
        var map = ReplicatedSortedMap<Double, Int>()
        for key in [2, .nan, 3, .nan, 1, .infinity] { map[key, default: 0] += 1 }
        #expect(Array(map.keys.dropLast()) == [1, 2, 3, .infinity] && map[3] == 1 && map[.nan] == 2)
        map[.nan] = nil
        #expect(map.digest == ReplicatedSortedMap(dictionaryLiteral: (1.0, 1), (2, 1), (3, 1), (.infinity, 1)).digest)
    }

    @Test("A change of a captured map copies one node on each level")
    func copiesOnePath() {
        var map = ReplicatedMap((0..<5000).map { (key: $0, value: $0) })
        let captured = map
        map[77] = 0
        #expect(map.entries.tree.nodes.subtracting(captured.entries.tree.nodes).count == 3 && captured[77] == 77)
    }

    @Test("A map reports exactly the runs of entries that neither a change nor a removal has touched")
    func unchangedRuns() {
        var map = ReplicatedSortedMap((0..<200).map { (key: 2 * $0, value: 0) })
        let revision = map.revision
        #expect(map.unchangedRuns(since: revision) == [UnchangedRun(0..<200)])
        map[20] = 1
        map[101] = 1
        map[300] = nil
        #expect(map.unchangedRuns(since: revision)?.map(\.offsets) == [0..<10, 11..<51, 52..<150, 151..<200])
    }

    @Test("A map that was replaced, or went back to an earlier copy, reports no unchanged entries")
    func otherLineage() {
        var map = ReplicatedMap((0..<200).map { (key: $0, value: 0) })
        var earlier = map
        map[1] = 1
        let revision = map.revision
        #expect(earlier.unchangedRuns(since: revision) == nil)
        for key in 2...5 { earlier[key] = 1 }
        #expect(earlier.unchangedRuns(since: revision) == nil)
        #expect(ReplicatedMap(map).unchangedRuns(since: revision) == nil && map.unchangedRuns(since: revision) != nil)
    }

    /// A value that counts how often it is encoded.
    private struct Counted: Codable {
        static let encodings = Atomic(0)
        var number = 0

        func encode(to encoder: any Encoder) throws {
            Self.encodings.add(1, ordering: .relaxed)
            try number.encode(to: encoder)
        }
    }

    private struct Shelf: Codable { var items = ReplicatedMap<Int, Counted>() }

    @Test("A change of an inner map neither copies nor hashes that map whole, and changes the hash of the state")
    func nested() {
        var shelves = ReplicatedMap<String, Shelf>()
        for item in 0..<2000 { shelves["a", default: Shelf()].items[item] = Counted() }
        let before = stateHash(shelves)
        let nodes = shelves["a"]?.items.entries.tree.nodes
        Counted.encodings.store(0, ordering: .relaxed)
        shelves["a"]?.items[5]?.number += 1
        #expect(stateHash(shelves) != before)
        let encodings = Counted.encodings.load(ordering: .relaxed)
        #expect(encodings == 2 && shelves["a"]?.items.entries.tree.nodes == nodes)
    }

    @Test("The collections read the encodings of the standard types, and write the same bytes")
    func encoding() throws {
        let model = Dictionary(uniqueKeysWithValues: (0..<300).map { ("key \($0)", [$0]) })
        let map = ReplicatedMap(model)
        let sorted = ReplicatedSortedMap(model)
        let set = ReplicatedSet(model.keys)
        #expect(try converted(map) == model && converted(sorted) == model && converted(set) == Set(model.keys))
        #expect(try converted(model) == map && converted(model) == sorted && converted(Set(model.keys)) == set)
        #expect(try JSONDecoder().decode(type(of: map), from: JSONEncoder().encode(map)) == map)
        #expect(throws: WireError.self) { try converted([1], to: type(of: map)) }
    }
}
