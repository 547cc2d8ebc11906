/// Collects the UTF-8 of a long text in one allocation, several times faster than appends to a `String`.
struct TextBuffer: ~Copyable {
    private var start: UnsafeMutablePointer<UInt8>
    private var capacity: Int
    /// The number of bytes written.
    private(set) var count = 0

    /// Reserves `capacity` bytes. The buffer grows if they do not suffice.
    init(capacity: Int) { (start, self.capacity) = (.allocate(capacity: capacity), capacity) }

    deinit { start.deallocate() }

    var bytes: [UInt8] { Array(UnsafeBufferPointer(start: start, count: count)) }

    @inline(__always)
    mutating func append(_ text: String) {
        let bytes = text.utf8.span
        bytes.withUnsafeBufferPointer { utf8 in
            if let first = utf8.baseAddress { extend(by: utf8.count).initialize(from: first, count: utf8.count) }
        }
    }

    @inline(__always)
    mutating func append(ascii character: Unicode.Scalar) { extend(by: 1).initialize(to: UInt8(ascii: character)) }

    /// Appends the decimal digits of a number.
    mutating func append(_ number: Int) {
        if number < 0 { append(ascii: "-") }
        var (length, rest) = (1, number.magnitude)
        while rest >= 10 { (length, rest) = (length + 1, rest / 10) }
        let digits = extend(by: length)
        rest = number.magnitude
        for index in (0..<length).reversed() {
            (digits + index).initialize(to: UInt8(ascii: "0") + UInt8(rest % 10))
            rest /= 10
        }
    }

    /// Appends a copy of bytes that were written before.
    mutating func append(repeating range: Range<Int>) {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "only written bytes can be repeated")
        // Extending may move `start`, so it comes first.
        let copy = extend(by: range.count)
        copy.initialize(from: start + range.lowerBound, count: range.count)
    }

    /// Returns the address of the next bytes, which the caller must fill.
    @inline(__always)
    private mutating func extend(by size: Int) -> UnsafeMutablePointer<UInt8> {
        if count + size > capacity { grow(to: 2 * (count + size)) }
        defer { count += size }
        return start + count
    }

    @inline(never)
    private mutating func grow(to capacity: Int) {
        let larger = UnsafeMutablePointer<UInt8>.allocate(capacity: capacity)
        larger.initialize(from: start, count: count)
        start.deallocate()
        (start, self.capacity) = (larger, capacity)
    }
}
