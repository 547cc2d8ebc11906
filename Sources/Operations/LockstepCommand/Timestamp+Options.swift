import ArgumentParser
import FoundationEssentials
import Lockstep
import LockstepSettings

extension Timestamp {
    static let help =
        "A time is a date such as 2026-12-24T18:00:00Z or 2026-12-24T19:00:00+01:00, a duration before now such as 10m, or the seconds since 1970 after an @."

    static func parse(_ text: String) throws -> Timestamp {
        if let ago = Formats.duration.parse(text), ago < .seconds(1 << 32) {
            return Timestamp.present + (.zero - ago)
        }
        // A text that fits no format gets the error below.
        let dates = [true, false].lazy.compactMap {
            try? Date.ISO8601FormatStyle(includingFractionalSeconds: $0).parse(text)
        }
        let seconds = text.hasPrefix("@") ? Double(text.dropFirst()) : dates.first?.timeIntervalSince1970
        // The parser would take 31 February for a day in March.
        let day = (try? Date.ISO8601FormatStyle().parse("\(text.prefix(10))T00:00:00Z")).map(
            Date.ISO8601FormatStyle().format)
        guard let seconds, (0..<9e9).contains(seconds), day?.hasPrefix(text.prefix(10)) ?? true else {
            throw ValidationError(
                "It must be a date such as 2026-12-24T18:00:00Z, a whole number with `s`, `m` or `h`, or seconds after an @."
            )
        }
        return Timestamp(nanoseconds: Int64(seconds * 1e9))
    }

    /// The time in the format of RFC 3339, rounded down to milliseconds.
    var text: String {
        let whole = Date.ISO8601FormatStyle().format(Date(timeIntervalSince1970: Double(milliseconds / 1000)))
        return "\(whole.dropLast()).\(String(1000 + milliseconds % 1000).dropFirst())Z"
    }
}
