@_spi(Services) import Lockstep

/// A number that collective operations can carry: a standard integer, `Float16`, ``BFloat16``, `Float` or `Double`.
///
/// Do not let other types conform.
public protocol CollectiveElement: BitwiseCopyable, Sendable {
    /// The kind of number, which all participants of an operation must agree on.
    static var elementType: ElementType { get }
}

/// The kind of a ``CollectiveElement``. `Int` and `UInt` count as integers of 64 bits.
public enum ElementType: Int, Sendable, Codable {
    /// A signed integer.
    case int8, int16, int32, int64
    /// An unsigned integer.
    case uint8, uint16, uint32, uint64
    /// A floating-point number.
    case float16, bfloat16, float32, float64

    /// The bytes of one element.
    public var size: Int {
        switch self {
        case .int8, .uint8: 1
        case .int16, .uint16, .float16, .bfloat16: 2
        case .int32, .uint32, .float32: 4
        case .int64, .uint64, .float64: 8
        }
    }
}

extension Int8: CollectiveElement {}
extension Int16: CollectiveElement {}
extension Int32: CollectiveElement {}
extension Int64: CollectiveElement {}
extension Int: CollectiveElement {}
extension UInt8: CollectiveElement {}
extension UInt16: CollectiveElement {}
extension UInt32: CollectiveElement {}
extension UInt64: CollectiveElement {}
extension UInt: CollectiveElement {}

extension CollectiveElement where Self: FixedWidthInteger {
    /// The kind of integer with this width and sign.
    public static var elementType: ElementType {
        switch bitWidth {
        case 8: isSigned ? .int8 : .uint8
        case 16: isSigned ? .int16 : .uint16
        case 32: isSigned ? .int32 : .uint32
        default: isSigned ? .int64 : .uint64
        }
    }
}

extension Float16: CollectiveElement {
    /// Always `float16`.
    public static var elementType: ElementType { .float16 }
}

extension BFloat16: CollectiveElement {
    /// Always `bfloat16`.
    public static var elementType: ElementType { .bfloat16 }
}

extension Float: CollectiveElement {
    /// Always `float32`.
    public static var elementType: ElementType { .float32 }
}

extension Double: CollectiveElement {
    /// Always `float64`.
    public static var elementType: ElementType { .float64 }
}

/// The input of an operation: an array, or an ``ElementBuffer``.
protocol Elements: Sendable {
    var elementType: ElementType { get }
    var count: Int { get }
    /// The lengths of all dimensions but the first.
    var rowShape: [Int] { get }

    func withBytes<Value>(in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Value) -> Value
}

extension Elements {
    var all: Range<Int> { 0..<count }

    /// Copies some elements to memory, and returns the rest of that memory.
    @discardableResult
    func copy(_ range: Range<Int>, to memory: UnsafeMutableRawBufferPointer) -> UnsafeMutableRawBufferPointer {
        withBytes(in: range, memory.fill)
    }
}

extension Array: Elements where Element: CollectiveElement {
    var elementType: ElementType { Element.elementType }
    var rowShape: [Int] { [] }

    func withBytes<Value>(in range: Range<Int>, _ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        self[range].withUnsafeBytes(body)
    }
}

// With ``ElementBuffer``, ``Fold`` and the code that feeds it, these are the only functions of this module that touch memory.
extension Array where Element: CollectiveElement {
    /// Creates an array whose bytes `fill` writes.
    init(count: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        self.init(unsafeUninitializedCapacity: count) { memory, filled in
            let bytes = UnsafeMutableRawBufferPointer(UnsafeMutableBufferPointer(rebasing: memory[..<count]))
            LargeMemory.prepare(bytes)
            fill(bytes)
            filled = count
        }
    }

    /// Creates an array from the bytes of some blobs.
    init(joining blobs: [Blob]) {
        self.init(count: blobs.reduce(0) { $0 + $1.count } / MemoryLayout<Element>.size) { $0.fill(with: blobs) }
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Copies bytes to the start, as far as they fit, and returns the rest of the memory.
    func fill(with bytes: UnsafeRawBufferPointer) -> UnsafeMutableRawBufferPointer {
        copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes.prefix(count)))
        return UnsafeMutableRawBufferPointer(rebasing: dropFirst(bytes.count))
    }

    /// Copies blobs to the memory, one after the other.
    func fill(with blobs: [Blob]) { _ = blobs.reduce(self) { rest, blob in blob.withUnsafeBytes(rest.fill) } }
}
