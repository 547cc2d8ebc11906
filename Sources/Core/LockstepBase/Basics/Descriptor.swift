import Glibc

/// Owns a descriptor. Every received descriptor is wrapped in this type at once, so that none can leak.
///
/// It is closed with the last reference; keep one alive for as long as `number` is in use.
package final class Descriptor: Sendable {
    package let number: Int32

    package init(owning number: Int32) {
        precondition(number >= 0, "only an open descriptor can be owned")
        self.number = number
    }

    deinit {
        close(number)
    }
}
