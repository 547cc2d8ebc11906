// Numbers as Redis reads and writes them.

extension ByteString {
    /// The integer that the string is the shortest decimal form of; nil for any other string, such as `+1` or `01`.
    package var integer: Int? {
        withBytes { bytes in
            let isNegative = bytes.first == UInt8(ascii: "-")
            let digits = bytes.dropFirst(isNegative ? 1 : 0)
            guard (1...19).contains(digits.count), digits.first != UInt8(ascii: "0") || bytes.count == 1 else {
                return nil
            }
            var magnitude: UInt64 = 0
            for byte in digits {
                guard byte &- 48 < 10 else { return nil }
                magnitude = magnitude * 10 + UInt64(byte - 48)
            }
            return Int(exactly: isNegative ? -Int128(magnitude) : Int128(magnitude))
        }
    }

    /// The floating-point number that the string spells; nil for NaN, and for a finite number that is too large.
    package var double: Double? {
        if let integer { return Double(integer) }
        // Redis refuses a longer number too.
        let lengthMax = 5120
        guard count <= lengthMax, !contains(0), let number = Double(description), !number.isNaN else { return nil }
        return number.isFinite || uppercased.contains(UInt8(ascii: "I")) ? number : nil
    }

    /// Creates the shortest text that reads as a score again.
    init(score: Double) {
        guard score.isFinite else {
            self = score < 0 ? "-inf" : "inf"
            return
        }
        if abs(score) <= 0x1p62, let whole = Int(exactly: score) {
            self = whole == 0 && score.sign == .minus ? "-0" : ByteString(whole)
            return
        }
        let decimal = DecimalNumber(score)
        let digits = String(decimal.significand.magnitude)
        let magnitude = decimal.exponent + digits.count - 1
        let isPlain = decimal.exponent >= 0 ? decimal.exponent < 8 : decimal.exponent > -7 || abs(magnitude) < 4
        let mantissa = DecimalNumber(decimal.significand, exponent: 1 - digits.count)
        self.init(isPlain ? decimal.text : "\(mantissa.text)e\(magnitude < 0 ? "-" : "+")\(abs(magnitude))")
    }

    /// Creates the text of a number with a fixed number of decimals, from 1 to 9.
    init(_ number: Double, decimals: Int) {
        let factor = (0..<decimals).reduce(1) { factor, _ in factor * 10 }
        guard let scaled = Int(exactly: (number * Double(factor)).rounded()) else {
            self.init(score: number)
            return
        }
        let (whole, fraction) = scaled.magnitude.quotientAndRemainder(dividingBy: UInt(factor))
        self.init("\(scaled < 0 ? "-" : "")\(whole).\(String(fraction + UInt(factor)).dropFirst())")
    }

    /// Creates the text of the sum of two numbers, without an exponent; nil unless the sum is a finite number.
    ///
    /// Redis adds in `long double`, which differs between processors. A decimal sum gives the results that users see there, such as
    /// 0.3 for 0.1 + 0.2, on every processor.
    init?(sumOf one: ByteString, _ other: ByteString) {
        guard let first = one.double, let second = other.double, (first + second).isFinite else { return nil }
        let terms = [(one, first), (other, second)].map {
            $0.integer.map { DecimalNumber(Int128($0), exponent: 0) } ?? DecimalNumber($1)
        }
        self.init((terms[0].adding(terms[1]) ?? DecimalNumber(first + second)).text)
    }
}

/// A significand times a power of ten.
private struct DecimalNumber {
    private(set) var significand: Int128
    private(set) var exponent: Int

    init(_ significand: Int128, exponent: Int) {
        self.exponent = significand == 0 ? 0 : exponent
        self.significand = significand
        while self.significand != 0, self.significand.isMultiple(of: 10) {
            self.significand = self.significand / 10
            self.exponent += 1
        }
    }

    /// Creates the shortest decimal that reads as a finite number again.
    init(_ number: Double) {
        let parts = number.description.split(separator: "e")
        let decimals = parts[0].drop { $0 != "." }.dropFirst().count
        let power = parts.count > 1 ? Int(parts[1]) ?? 0 : 0
        self.init(Int128(parts[0].filter { $0 != "." }) ?? 0, exponent: power - decimals)
    }

    /// Returns the exact sum; nil if the exponents are too far apart.
    func adding(_ other: DecimalNumber) -> DecimalNumber? {
        let (low, high) = exponent < other.exponent ? (self, other) : (other, self)
        guard high.exponent - low.exponent <= 18 else { return nil }
        let scaled = (low.exponent..<high.exponent).reduce(high.significand) { scaled, _ in scaled * 10 }
        return DecimalNumber(scaled + low.significand, exponent: low.exponent)
    }

    var text: String {
        let sign = significand < 0 ? "-" : ""
        let digits = String(significand.magnitude)
        guard exponent < 0 else { return sign + digits + String(repeating: "0", count: exponent) }
        let padded = String(repeating: "0", count: max(0, 1 - exponent - digits.count)) + digits
        return "\(sign)\(padded.dropLast(-exponent)).\(padded.suffix(-exponent))"
    }
}
