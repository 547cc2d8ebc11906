import LockstepCoreTesting

/// The generator of a run, drawn from by everything in it.
package final class SharedRandom {
    private var generator: SeededRandom

    package init(_ generator: SeededRandom) { self.generator = generator }

    package func next() -> UInt64 { generator.next() }
    package func pick(_ range: ClosedRange<Int>) -> Int { generator.pick(range) }
    package func oneIn(_ count: Int) -> Bool { generator.oneIn(count) }

    /// Lends the generator to `body`, to draw a compound value.
    func draw<Value>(_ body: (inout SeededRandom) -> Value) -> Value { body(&generator) }
}
