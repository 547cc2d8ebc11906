/// The requests that one sequence number orders.
package typealias Batch = [SignedRequest]

extension Batch {
    package var digest: Digest { Cryptography.hash([2], flatMap(\.digest)) }

    /// The approximate size in bytes, with a certificate.
    var weight: Int { reduce(Certificate.approximateBytes) { $0 + $1.byteCount } }
}
