/// A value as JSON, for output that keeps the order of its members.
package enum JSONText {
    case number(Double, digits: Int)
    case integer(UInt64)
    case text(String)
    case flag(Bool)
    case list([JSONText])
    case object(KeyValuePairs<String, JSONText>)
    case null

    /// The value as one line of JSON.
    package var line: String {
        switch self {
        case .number(let value, let digits): value.isFinite ? value.fixed(digits) : "null"
        case .integer(let value): "\(value)"
        case .text(let text): Self.quoted(text)
        case .flag(let value): "\(value)"
        case .list(let values): "[\(values.map(\.line).joined(separator: ","))]"
        case .object(let members):
            "{\(members.map { "\(Self.quoted($0)):\($1.line)" }.joined(separator: ","))}"
        case .null: "null"
        }
    }

    /// A text in quotation marks.
    package static func quoted(_ text: String) -> String {
        let escaped = text.unicodeScalars.map { scalar in
            switch scalar {
            case "\"", "\\": "\\\(scalar)"
            case "\n": "\\n"
            case ..<" ": "\\u" + String(scalar.value, radix: 16).leftPadded(to: 4, with: "0")
            default: String(scalar)
            }
        }
        return "\"\(escaped.joined())\""
    }
}
