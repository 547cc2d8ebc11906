/// The loops of a reduction, over memory that its caller keeps. They take a piece of each input at a time, so that the partial results
/// stay in the nearest cache.
struct Fold {
    private static let pieceBytes = 1 << 13

    /// One or more inputs, of any alignment.
    let inputs: [UnsafeRawPointer]
    let results: UnsafeMutableRawPointer
    /// The number of elements in each input, and in the results.
    let count: Int

    func run(_ reduction: Reduction, as type: ElementType) {
        switch type {
        case .int8: run(reduction, Int8.self)
        case .int16: run(reduction, Int16.self)
        case .int32: run(reduction, Int32.self)
        case .int64: run(reduction, Int64.self)
        case .uint8: run(reduction, UInt8.self)
        case .uint16: run(reduction, UInt16.self)
        case .uint32: run(reduction, UInt32.self)
        case .uint64: run(reduction, UInt64.self)
        case .float16: run(reduction, in: Floats<Float16>.self)
        case .bfloat16: run(reduction, in: Floats<BFloat16>.self)
        case .float32: run(reduction, in: Floats<Float>.self)
        case .float64: run(reduction, in: Floats<Double>.self)
        }
    }

    private func run<Element: FixedWidthInteger & BitwiseCopyable>(_ reduction: Reduction, _: Element.Type) {
        guard reduction == .average else { return run(reduction, in: Integers<Element, Element>.self) }
        run(reduction, in: Integers<Element, Int128>.self)
    }

    private func run<Numbers: Arithmetic>(_ reduction: Reduction, in _: Numbers.Type) {
        let size = MemoryLayout<Numbers.Element>.size
        let step = Self.pieceBytes / MemoryLayout<Numbers.Wide>.size
        let partial = UnsafeMutablePointer<Numbers.Wide>.allocate(capacity: min(count, step))
        defer { partial.deallocate() }
        @inline(__always)
        func element(_ index: Int, of input: UnsafeRawPointer) -> Numbers.Wide {
            Numbers.widen(input.loadUnaligned(fromByteOffset: index &* size, as: Numbers.Element.self))
        }
        for start in stride(from: 0, to: count, by: step) {
            let indices = 0..<min(step, count - start)
            let first = inputs[0] + start * size
            let output = results + start * size
            for index in indices { partial[index] = element(index, of: first) }
            for input in inputs.dropFirst() {
                let next = input + start * size
                // A loop for each operation, without a closure, is what the compiler turns into vector instructions.
                switch reduction {
                case .sum, .average:
                    for index in indices { partial[index] = Numbers.add(partial[index], element(index, of: next)) }
                case .product:
                    for index in indices { partial[index] = Numbers.multiply(partial[index], element(index, of: next)) }
                case .minimum:
                    for index in indices { partial[index] = Numbers.least(partial[index], element(index, of: next)) }
                case .maximum:
                    for index in indices { partial[index] = Numbers.greatest(partial[index], element(index, of: next)) }
                }
            }
            if reduction == .average, case let divisor = inputs.count {
                for index in indices { partial[index] = Numbers.divide(partial[index], by: divisor) }
            }
            for index in indices {
                output.storeBytes(
                    of: Numbers.narrow(partial[index]), toByteOffset: index &* size, as: Numbers.Element.self)
            }
        }
    }
}

/// The operations on one kind of element, which happen in a type that may be wider.
private protocol Arithmetic {
    associatedtype Element: BitwiseCopyable
    associatedtype Wide: BitwiseCopyable

    static func widen(_ element: Element) -> Wide
    static func narrow(_ value: Wide) -> Element
    static func add(_ one: Wide, _ other: Wide) -> Wide
    static func multiply(_ one: Wide, _ other: Wide) -> Wide
    static func least(_ one: Wide, _ other: Wide) -> Wide
    static func greatest(_ one: Wide, _ other: Wide) -> Wide
    static func divide(_ value: Wide, by count: Int) -> Wide
}

private enum Integers<Element: FixedWidthInteger & BitwiseCopyable, Wide: FixedWidthInteger & BitwiseCopyable>:
    Arithmetic
{
    static func widen(_ element: Element) -> Wide { Wide(truncatingIfNeeded: element) }
    static func narrow(_ value: Wide) -> Element { Element(truncatingIfNeeded: value) }
    static func add(_ one: Wide, _ other: Wide) -> Wide { one &+ other }
    static func multiply(_ one: Wide, _ other: Wide) -> Wide { one &* other }
    static func least(_ one: Wide, _ other: Wide) -> Wide { min(one, other) }
    static func greatest(_ one: Wide, _ other: Wide) -> Wide { max(one, other) }
    static func divide(_ value: Wide, by count: Int) -> Wide { value / Wide(count) }
}

private enum Floats<Element: Widening>: Arithmetic {
    typealias Wide = Element.Wide

    static func widen(_ element: Element) -> Wide { element.wide }
    // Processors differ in the bits of the NaNs that they make, and so do the instructions of one processor.
    static func narrow(_ value: Wide) -> Element { Element(value != value ? .nan : value) }
    static func add(_ one: Wide, _ other: Wide) -> Wide { one + other }
    static func multiply(_ one: Wide, _ other: Wide) -> Wide { one * other }
    static func least(_ one: Wide, _ other: Wide) -> Wide {
        one < other || one != one || one == other && one.sign == .minus ? one : other
    }
    static func greatest(_ one: Wide, _ other: Wide) -> Wide { -least(-one, -other) }
    static func divide(_ value: Wide, by count: Int) -> Wide { value / Wide(count) }
}

/// A floating-point element, and the type in which it is combined.
private protocol Widening: BitwiseCopyable {
    associatedtype Wide: BinaryFloatingPoint & BitwiseCopyable

    var wide: Wide { get }

    init(_ wide: Wide)
}

extension Float16: Widening { fileprivate var wide: Float { Float(self) } }
extension BFloat16: Widening { fileprivate var wide: Float { Float(self) } }
extension Float: Widening { fileprivate var wide: Float { self } }
extension Double: Widening { fileprivate var wide: Double { self } }
