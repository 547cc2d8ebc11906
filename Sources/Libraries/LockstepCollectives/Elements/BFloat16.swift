/// A floating-point number of 16 bits with the range of `Float`: the upper half of its bits.
///
/// The type stores and converts numbers. Compute with `Float`.
public struct BFloat16: Sendable, Hashable, BitwiseCopyable, CustomStringConvertible {
    /// The sign, 8 bits of exponent, and 7 bits of significand.
    public let bitPattern: UInt16

    /// Creates a number from its bits.
    public init(bitPattern: UInt16) { self.bitPattern = bitPattern }

    /// Rounds to the nearest number, and to an even one from halfway. Every NaN becomes the same quiet NaN.
    public init(_ value: Float) {
        let bits = value.bitPattern
        bitPattern = value.isNaN ? 0x7FC0 : UInt16(truncatingIfNeeded: (bits &+ 0x7FFF &+ bits >> 16 & 1) >> 16)
    }

    /// The number as `Float` prints it.
    public var description: String { "\(Float(self))" }
}

extension Float {
    /// Converts a number exactly.
    public init(_ value: BFloat16) { self.init(bitPattern: UInt32(value.bitPattern) << 16) }
}
