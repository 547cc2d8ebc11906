import Lockstep
import LockstepStreams

/// The values of `lockstep-perf streams`: 100 bytes, which begin with the time at which they were sent.
enum TimedValue {
    static let byteCount = 100
    /// The value that ends a reader.
    static let last = [UInt8](repeating: 0, count: byteCount)

    /// A value with the present time.
    static var present: [UInt8] {
        var value = last
        value.overwrite(0..<8, with: Int(now()))
        return value
    }

    /// Returns the nanoseconds since a value was sent; nil for the last value.
    static func age(of value: [UInt8]) throws -> UInt64? {
        var reader = ByteReader(value[...])
        let sentAt = try reader.int64()
        return sentAt == 0 ? nil : UInt64(clamping: Int(now()) - sentAt)
    }
}
