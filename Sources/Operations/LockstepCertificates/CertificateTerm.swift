import Glibc

/// The validity periods of certificates.
package enum CertificateTerm {
    package static let secondsADay = 86_400
    package static let days = 1...36_500
    /// The clocks of the nodes may be behind this host's.
    private static let secondsBefore = 3600

    /// Returns a validity period of `days` days, in seconds since 1970.
    package static func range(days: Int) -> Range<Int> {
        let now = time(nil)
        return now - secondsBefore..<now + days * secondsADay
    }
}
