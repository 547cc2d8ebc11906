import LockstepCoreTesting
import Testing

@testable import LockstepCollections

@Suite("Replicated arrays")
struct ArrayTests {
    @Test(
        "Every range of an array can be replaced as in `Array`, and a copy stays as it was",
        arguments: [0, 1, 2, 5, 33])
    func everyRange(size: Int) {
        let array = ReplicatedArray(0..<size)
        let model = Array(0..<size)
        for start in 0...size {
            for end in start...size {
                var changed = array
                var expected = model
                let elements = Array(100..<100 + (start + end) % 3)
                changed.replaceSubrange(start..<end, with: elements)
                expected.replaceSubrange(start..<end, with: elements)
                #expect(Array(changed) == expected && changed.digest == ReplicatedArray(expected).digest)
            }
        }
        #expect(Array(array) == model)
    }

    @Test("An array that grows and shrinks at both ends has the hash of one that was built at once")
    func bothEnds() {
        var random = SeededRandom(seed: 2)
        var array = ReplicatedArray<Int>()
        var model = [Int]()
        for step in 0..<6000 {
            switch (step < 2500, Int.random(in: 0..<5, using: &random)) {
            case (_, 0) where !model.isEmpty:
                array[step % model.count] += 1
                model[step % model.count] += 1
            case (true, 1...2):
                array.append(step)
                model.append(step)
            case (true, _):
                array.prepend(step)
                model.insert(step, at: 0)
            case (false, 1...2): #expect(array.popLast() == model.popLast())
            case (false, _): #expect(array.popFirst() == (model.isEmpty ? nil : model.removeFirst()))
            }
            guard step % 500 == 0 else { continue }
            array.tree.checkStructure()
            #expect(Array(array) == model && array.digest == ReplicatedArray(model).digest)
        }
        #expect(array.isEmpty && array.digest == 0)
    }

    @Test("The hash of an array depends on the order of its elements")
    func order() { #expect(stateHash([1, 2] as ReplicatedArray) != stateHash([2, 1] as ReplicatedArray)) }

    @Test("An array reads the encoding of `Array`, also of bytes")
    func encoding() throws {
        #expect(try converted(ReplicatedArray(0..<300)) == Array(0..<300))
        #expect(try converted(Array(0..<300)) == ReplicatedArray(0..<300))
        #expect(try converted([1, 200] as [UInt8]) == [1, 200] as ReplicatedArray<UInt8>)
    }
}
