/// Some words that are looked for in bytes. The case of the letters A to Z does not matter.
package struct WordSearch {
    private var words: [[UInt8]]

    /// Creates a search for the words of a text, between which there are spaces; nil if the text has no word.
    package init?(_ text: String) {
        words = text.utf8.split(separator: UInt8(ascii: " ")).map { $0.map(Self.lowercased) }
        guard !words.isEmpty else { return nil }
    }

    /// Returns true if each word is in one of some byte strings.
    package func matches(_ strings: [some RandomAccessCollection<UInt8>]) -> Bool {
        words.allSatisfy { Self.finds($0, in: strings) }
    }

    /// Returns true if any word is in a byte string.
    package func matchesPartly(_ bytes: some RandomAccessCollection<UInt8>) -> Bool {
        words.contains { Self.finds($0, in: [bytes]) }
    }

    /// Returns the search for the words that some byte strings lack.
    func withoutWords(in strings: [[UInt8]]) -> WordSearch {
        var rest = self
        rest.words.removeAll { Self.finds($0, in: strings) }
        return rest
    }

    private static func finds(_ word: [UInt8], in strings: [some RandomAccessCollection<UInt8>]) -> Bool {
        strings.contains { bytes in bytes.indices.contains { bytes[$0...].starts(with: word) { lowercased($0) == $1 } }
        }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte) ? byte | 0x20 : byte
    }
}
