import Foundation

extension String {
    /// Returns true if this text is a JSON object with the given members, such as `"lost":0,"wrong":0`, in any order.
    /// Numbers may differ by rounding.
    package func hasMembers(_ members: String) -> Bool {
        func parse(_ text: String) -> [String: Any]? {
            (try? JSONSerialization.jsonObject(with: Data(text.utf8))) as? [String: Any]
        }
        guard let actual = parse(self), let expected = parse("{\(members)}") else { return false }
        return isSame(actual, expected)
    }
}

private func isSame(_ actual: Any?, _ expected: Any) -> Bool {
    switch (actual, expected) {
    case (let actual as [String: Any], let expected as [String: Any]): expected.allSatisfy { isSame(actual[$0], $1) }
    case (let actual as [Any], let expected as [Any]):
        actual.count == expected.count && zip(actual, expected).allSatisfy(isSame)
    case (let actual as NSNumber, let expected as NSNumber): abs(actual.doubleValue - expected.doubleValue) < 1e-9
    case (let actual as String, let expected as String): actual == expected
    default: actual is NSNull && expected is NSNull
    }
}
