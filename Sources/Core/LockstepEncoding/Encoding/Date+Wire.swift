import FoundationEssentials

extension Date: WireCodable {
    /// Writes the seconds since 2001, as `Codable` does. Minus zero is written as zero, because the two dates are equal.
    public func write(to writer: inout WireWriter) {
        let seconds = timeIntervalSinceReferenceDate
        (seconds.isZero ? 0 : seconds).write(to: &writer)
    }

    /// Reads the seconds since 2001.
    public init(wire reader: inout WireReader) throws {
        self.init(timeIntervalSinceReferenceDate: try Double(wire: &reader))
    }

    /// Always 9.
    public var encodedSize: Int? { 9 }
}
