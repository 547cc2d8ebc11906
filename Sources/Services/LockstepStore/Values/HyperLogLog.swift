/// An estimate of the number of distinct elements, with a standard error of 0.81 %.
///
/// The string has the format that Redis documents, so values that `GET` returns can be copied between the two systems.
struct HyperLogLog {
    /// The bits of a hash that choose its register.
    private static let indexBits = 14
    private static let registerCount = 1 << indexBits
    private static let headerBytes = 16
    /// The size of the dense encoding, which has six bits for each register.
    private static let denseBytes = headerBytes + registerCount * 6 / 8
    /// The size at which the sparse encoding gives way to the dense encoding: the default of `hll-sparse-max-bytes`.
    private static let sparseBytesMax = 3000

    /// For each index, the greatest position of the lowest set bit in the hashes with that index.
    private var registers = [UInt8](repeating: 0, count: registerCount)

    init() {}

    init(_ string: ByteString) throws(CommandError) {
        let bytes = string.count <= 3 * Self.registerCount ? string.bytes : []
        guard bytes.count >= Self.headerBytes, bytes.starts(with: "HYLL".utf8),
            bytes[4] == 1 || bytes[4] == 0 && bytes.count == Self.denseBytes
        else { throw CommandError(code: "WRONGTYPE", "Key is not a valid HyperLogLog string value.") }
        if bytes[4] == 0 {
            read(dense: bytes)
        } else if !read(sparse: bytes[Self.headerBytes...]) {
            throw CommandError(code: "INVALIDOBJ", "Corrupted HLL object detected")
        }
    }

    /// Adds an element, and returns true if a register has changed.
    mutating func add(_ element: ByteString) -> Bool {
        let hash = element.withBytes(Self.murmurHash)
        let index = Int(hash % UInt64(Self.registerCount))
        let rank = UInt8(min((hash >> Self.indexBits).trailingZeroBitCount, 64 - Self.indexBits) + 1)
        defer { registers[index] = max(registers[index], rank) }
        return rank > registers[index]
    }

    mutating func merge(_ other: HyperLogLog) { registers = zip(registers, other.registers).map(max) }

    /// The improved raw estimate of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017), algorithm 6.
    var count: Int {
        let size = Double(Self.registerCount)
        let top = 64 - Self.indexBits
        var histogram = [Double](repeating: 0, count: 64)
        for register in registers { histogram[Int(register)] += 1 }
        var sum = size * Self.tau(1 - histogram[top + 1] / size)
        for rank in (1...top).reversed() { sum = (sum + histogram[rank]) / 2 }
        sum += size * Self.sigma(histogram[0] / size)
        // The constant is 1 / (2 ln 2).
        return Int(exactly: (0.721_347_520_444_481_7 * size * size / sum).rounded()) ?? .max
    }

    private static func sigma(_ fraction: Double) -> Double {
        guard fraction < 1 else { return .infinity }
        var power = fraction
        var weight = 1.0
        var sum = fraction
        var former = -1.0
        while sum != former {
            power *= power
            former = sum
            sum = sum + power * weight
            weight = 2 * weight
        }
        return sum
    }

    private static func tau(_ fraction: Double) -> Double {
        guard fraction > 0, fraction < 1 else { return 0 }
        var root = fraction
        var weight = 1.0
        var sum = 1 - fraction
        var former = -1.0
        while sum != former {
            root = root.squareRoot()
            weight = weight / 2
            former = sum
            sum = sum - (1 - root) * (1 - root) * weight
        }
        return sum / 3
    }

    /// Austin Appleby's MurmurHash64A, with the seed that the format prescribes.
    private static func murmurHash(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        let factor: UInt64 = 0xC6A4_A793_5BD1_E995
        func word(_ part: Slice<UnsafeRawBufferPointer>) -> UInt64 {
            part.reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        func scramble(_ value: UInt64) -> UInt64 { (value ^ value >> 47) &* factor }
        let wholeBytes = bytes.count / 8 * 8
        var hash = 0xADC8_3B19 ^ (UInt64(bytes.count) &* factor)
        for start in stride(from: 0, to: wholeBytes, by: 8) {
            hash = (hash ^ scramble(word(bytes[start..<start + 8]) &* factor)) &* factor
        }
        if wholeBytes < bytes.count { hash = (hash ^ word(bytes[wholeBytes...])) &* factor }
        hash = scramble(hash)
        return hash ^ hash >> 47
    }

    // MARK: - The two encodings

    /// The sparse encoding if it is short, and otherwise the dense encoding. The header says that it has no cached count.
    var string: ByteString {
        let sparse = sparse
        let header = Array("HYLL".utf8) + [sparse == nil ? 0 : 1] + repeatElement(0, count: 10) + [0x80]
        return ByteString(header + (sparse ?? dense))
    }

    /// Four registers of six bits in each three bytes, from the lowest bit on.
    private var dense: [UInt8] {
        var bytes = [UInt8](repeating: 0, count: Self.denseBytes - Self.headerBytes)
        for group in 0..<Self.registerCount / 4 {
            let word = (0..<4).reduce(0) { $0 | Int(registers[4 * group + $1]) << (6 * $1) }
            for byte in 0..<3 { bytes[3 * group + byte] = UInt8(truncatingIfNeeded: word >> (8 * byte)) }
        }
        return bytes
    }

    private mutating func read(dense bytes: [UInt8]) {
        for group in 0..<Self.registerCount / 4 {
            let word = (0..<3).reduce(0) { $0 | Int(bytes[Self.headerBytes + 3 * group + $1]) << (8 * $1) }
            for register in 0..<4 { registers[4 * group + register] = UInt8(word >> (6 * register) & 63) }
        }
    }

    /// Runs of equal registers: `00llllll` or `01llllll llllllll` for zeros, and `1vvvvvll` for a value. All numbers are one too low.
    private var sparse: [UInt8]? {
        var bytes = [UInt8]()
        var start = 0
        while start < Self.registerCount {
            let value = registers[start]
            guard value <= 32, bytes.count < Self.sparseBytesMax else { return nil }
            let length = registers[start...].prefix(value == 0 ? .max : 4).prefix { $0 == value }.count
            switch (value, length - 1) {
            case (0, let rest) where rest < 64: bytes.append(UInt8(rest))
            case (0, let rest): bytes += [0x40 | UInt8(rest >> 8), UInt8(rest & 255)]
            case (_, let rest): bytes.append(0x80 | (value - 1) << 2 | UInt8(rest))
            }
            start += length
        }
        return bytes
    }

    /// Returns false unless the runs cover all registers exactly.
    private mutating func read(sparse bytes: ArraySlice<UInt8>) -> Bool {
        var bytes = bytes
        var start = 0
        while let first = bytes.popFirst() {
            let length =
                switch first {
                case ..<0x40: Int(first) + 1
                case ..<0x80: (Int(first & 63) << 8 | Int(bytes.popFirst() ?? 0)) + 1
                default: Int(first & 3) + 1
                }
            guard start + length <= Self.registerCount else { return false }
            if first >= 0x80 { for index in start..<start + length { registers[index] = (first >> 2 & 31) + 1 } }
            start += length
        }
        return start == Self.registerCount
    }
}
