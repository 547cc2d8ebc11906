import ArgumentParser
import FoundationEssentials
import Lockstep
import LockstepConsole
import LockstepSettings

extension Timestamp {
    static let help =
        "A time is a date such as 2026-12-24T18:00:00Z or 2026-12-24T19:00:00+01:00, a duration before now such as 10m, or the seconds since 1970 after an @."

    static func parse(_ text: String) throws -> Timestamp {
        if let ago = Formats.duration.parse(text), ago < .seconds(1 << 32) {
            return Timestamp.present + (.zero - ago)
        }
        // A `Double` would round the nanoseconds, so the fraction is read apart.
        let fraction = text.firstMatch(of: /\.([0-9]{1,9})(?![0-9])/)
        let whole = fraction.map { text.replacing($0.0, with: "", maxReplacements: 1) } ?? text
        let nanoseconds = fraction.flatMap { Int64("\($0.1)00000000".prefix(9)) } ?? 0
        // A text that fits no format gets the error below.
        let seconds =
            text.hasPrefix("@")
            ? Double(whole.dropFirst()) : try? Date.ISO8601FormatStyle().parse(whole).timeIntervalSince1970
        // The parser would take 31 February for a day in March.
        let day = (try? Date.ISO8601FormatStyle().parse("\(text.prefix(10))T00:00:00Z")).map(
            Date.ISO8601FormatStyle().format)
        guard let seconds, (0..<9e9).contains(seconds), day?.hasPrefix(text.prefix(10)) ?? true else {
            throw ValidationError(
                "It must be a date such as 2026-12-24T18:00:00Z, a whole number with `s`, `m` or `h`, or seconds after an @."
            )
        }
        return Timestamp(nanoseconds: Int64(seconds) * 1_000_000_000 + nanoseconds)
    }

    /// The time in the format of RFC 3339, with nanoseconds.
    var text: String {
        let (seconds, rest) = Int(nanoseconds).quotientAndRemainder(dividingBy: 1_000_000_000)
        return
            "\(utcText(seconds).split(separator: " ").prefix(2).joined(separator: "T")).\("\(rest)".leftPadded(to: 9, with: "0"))Z"
    }
}
