/// The number of times that each word occurs. A word is a run of bytes without ASCII white space.
struct WordCounts {
    private var counts: [[UInt8]: Int] = [:]

    /// Counts the words of a text.
    mutating func add(text: some Collection<UInt8>) {
        for word in text.split(whereSeparator: { $0 == 32 || (9...13).contains($0) }) {
            counts[Array(word), default: 0] += 1
        }
    }

    /// Adds the counts that ``lines(inParts:)`` has written.
    mutating func add(lines: [UInt8]) {
        for line in lines.split(separator: UInt8(ascii: "\n")) {
            let fields = line.split(separator: UInt8(ascii: " "))
            counts[Array(fields[1]), default: 0] += Int(String(decoding: fields[0], as: UTF8.self)) ?? 0
        }
    }

    /// Returns sorted lines in the format of `uniq -c`. Every process puts a word into the same part.
    func lines(inParts count: Int = 1) -> [[UInt8]] {
        var parts = [[UInt8]](repeating: [], count: count)
        for (word, number) in counts.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            // Swift's own hash differs from process to process.
            let hash = word.reduce(0 as UInt32) { $0 &* 31 &+ UInt32($1) }
            let padding = String(repeating: " ", count: max(0, 7 - "\(number)".count))
            parts[Int(hash) % count] += "\(padding)\(number) ".utf8 + word + [UInt8(ascii: "\n")]
        }
        return parts
    }
}
