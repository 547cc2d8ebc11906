import Lockstep
import Testing

@testable import LockstepCollectives

private func combine<Element: CollectiveElement>(_ inputs: [[Element]], _ reduction: Reduction) -> [Element] {
    // One byte before each operand, because blobs have any alignment.
    let operands = inputs.map { input in input.withUnsafeBytes { Operand.blob(Blob([0] + $0)[1..<1 + $0.count]) } }
    return Array(count: inputs[0].count) { reduction.combine(operands, as: Element.elementType, into: $0) }
}

@Suite("Reductions")
struct ReductionTests {
    @Test("Integers of every type wrap around, and their average is exact")
    func integers() {
        func check<Element: CollectiveElement & FixedWidthInteger>(_: Element.Type) {
            let most = Element.max
            let least = Element.min
            let inputs: [[Element]] = [[most, least, 7], [most, least, 2], [most, least + 3, 2]]
            let sum: [Element] = [most &* 3, least &+ 3, 11]
            let cube: Element = most &* most &* most
            let expected: [Reduction: [Element]] = [
                .sum: sum, .average: [most, least + 1, 3], .product: [cube, 0, 28], .minimum: [most, least, 2],
                .maximum: [most, least + 3, 7],
            ]
            for reduction in Reduction.allCases { #expect(combine(inputs, reduction) == expected[reduction]) }
        }
        let types: [any (CollectiveElement & FixedWidthInteger).Type] = [
            Int8.self, Int16.self, Int32.self, Int64.self, Int.self, UInt8.self, UInt16.self, UInt32.self, UInt64.self,
            UInt.self,
        ]
        for type in types { check(type) }
    }

    @Test(
        "Floats are added in the order of the contributors, at every position of a long input",
        arguments: [0, 1, 7, 4096, 10_001])
    func order(count: Int) {
        let inputs = [1e8, 1, -1e8, 3].map { (value: Float) in Array(repeating: value, count: count) }
        #expect(combine(inputs, .sum) == Array(repeating: 3, count: count))
        #expect(combine(inputs.reversed(), .average) == Array(repeating: 0, count: count))
    }

    @Test("Half floats are added as Float, and rounded once")
    func halves() {
        #expect(combine(Array(repeating: [30_000 as Float16], count: 3), .average) == [30_000])
        #expect(combine([[2048 as Float16], [1], [1]], .sum) == [2050])
        #expect(combine([256, 1, 1].map { [BFloat16($0)] }, .sum) == [BFloat16(258)])
        #expect(
            [257, 259, 257.01, .greatestFiniteMagnitude].map { Float(BFloat16($0)) } == [256, 260, 258, .infinity])
    }

    @Test("Any NaN gives the same NaN, whatever its place", arguments: Reduction.allCases)
    func nan(reduction: Reduction) {
        let odd = -Double(nan: 5, signaling: true)
        let inputs = (0..<3).map { place in (0..<99).map { $0 % 3 == place ? odd : 1 } }
        #expect(combine(inputs, reduction).allSatisfy { $0.bitPattern == Double.nan.bitPattern })
        #expect(
            combine(inputs.map { $0.map { BFloat16(Float($0)) } }, reduction).allSatisfy { $0.bitPattern == 0x7FC0 })
    }

    @Test("The minimum of both zeros is negative, and their maximum is positive")
    func zeros() {
        let inputs: [[Float]] = [[0, -0.0], [-0.0, 0]]
        #expect(combine(inputs, .minimum).map(\.sign) == [.minus, .minus])
        #expect(combine(inputs, .maximum).map(\.sign) == [.plus, .plus])
    }
}
