extension String {
    /// Returns the text as it stands between quotation marks. Prometheus escapes no control character but the line feed.
    func escaped(forJSON: Bool) -> String {
        guard utf8.contains(where: { $0 < 0x20 || $0 == 0x22 || $0 == 0x5C }) else { return self }
        return unicodeScalars.map { scalar in
            switch scalar {
            case "\"", "\\": "\\\(scalar)"
            case "\n": "\\n"
            case ..<" " where forJSON: "\\u00\(scalar.value / 16)\(String(scalar.value % 16, radix: 16))"
            default: String(scalar)
            }
        }.joined()
    }
}
