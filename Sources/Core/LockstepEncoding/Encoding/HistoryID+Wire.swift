// Each call between groups has a history in its place, so the identity does not take the slow way through `Codable`.
extension HistoryID: WireCodable {
    /// Writes the identity as one number.
    public func write(to writer: inout WireWriter) { value.write(to: &writer) }

    /// Reads the identity from one number.
    public init(wire reader: inout WireReader) throws { self.init(value: try UInt64(wire: &reader)) }
}
