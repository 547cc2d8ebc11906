/// A pattern of `KEYS`, `SCAN` and `PSUBSCRIBE`, with `*`, `?`, classes such as `[^a-c]`, and `\` before a literal byte.
package struct Glob: Sendable {
    private let pattern: [UInt8]

    package init(_ pattern: ByteString) { self.pattern = pattern.bytes }

    /// Returns whether the pattern matches a whole string.
    package func matches(_ string: ByteString) -> Bool {
        string.withBytes { text in
            var place = 0
            var offset = 0
            // Only the last star ever needs to take more bytes, so no pattern takes exponential time.
            var star: (place: Int, offset: Int)?
            while offset < text.count {
                if place < pattern.count, pattern[place] == UInt8(ascii: "*") {
                    place += 1
                    if place == pattern.count { return true }
                    star = (place, offset)
                } else if place < pattern.count, let next = end(ofItemAt: place, matching: text[offset]) {
                    place = next
                    offset += 1
                } else if let last = star {
                    place = last.place
                    offset = last.offset + 1
                    star = (last.place, last.offset + 1)
                } else {
                    return false
                }
            }
            return pattern[place...].allSatisfy { $0 == UInt8(ascii: "*") }
        }
    }

    /// Returns the place after an item of the pattern; nil if the item does not match the byte.
    private func end(ofItemAt place: Int, matching byte: UInt8) -> Int? {
        switch pattern[place] {
        case UInt8(ascii: "?"): place + 1
        case UInt8(ascii: "["): end(ofClassAt: place + 1, matching: byte)
        case UInt8(ascii: "\\") where place + 1 < pattern.count: pattern[place + 1] == byte ? place + 2 : nil
        default: pattern[place] == byte ? place + 1 : nil
        }
    }

    private func end(ofClassAt start: Int, matching byte: UInt8) -> Int? {
        let isNegated = start < pattern.count && pattern[start] == UInt8(ascii: "^")
        var place = isNegated ? start + 1 : start
        var isFound = false
        while place < pattern.count, pattern[place] != UInt8(ascii: "]") {
            var first = pattern[place]
            var last = pattern[place]
            if first == UInt8(ascii: "\\"), place + 1 < pattern.count {
                first = pattern[place + 1]
                last = pattern[place + 1]
                place += 1
            } else if place + 2 < pattern.count, pattern[place + 1] == UInt8(ascii: "-") {
                last = pattern[place + 2]
                place += 2
            }
            isFound = isFound || (min(first, last)...max(first, last)).contains(byte)
            place += 1
        }
        return isFound != isNegated ? min(place + 1, pattern.count) : nil
    }
}
