import LockstepShards

/// Commands, each as its name and its arguments, in one block of bytes. Nested arrays would take longer to encode and to decode than
/// most commands take to run.
package struct CommandList: Sendable, Sequence {
    /// For each command the number of its words, and then each word after its length. A number is in groups of seven bits.
    private let packed: ByteString

    package init(_ commands: [[ByteString]]) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(commands.reduce(0) { $1.reduce($0 + 2) { $0 + $1.count + 2 } })
        func append(_ number: Int) {
            var rest = number
            while rest >= 128 {
                bytes.append(UInt8(truncatingIfNeeded: rest) | 128)
                rest >>= 7
            }
            bytes.append(UInt8(rest))
        }
        for words in commands {
            append(words.count)
            for word in words {
                append(word.count)
                word.withBytes { bytes.append(contentsOf: $0) }
            }
        }
        packed = ByteString(bytes)
    }

    package var byteCount: Int { packed.count }

    package func makeIterator() -> Iterator { Iterator(packed: packed) }

    /// Ends early at bytes that are malformed, and returns no command without a name.
    package struct Iterator: IteratorProtocol {
        fileprivate let packed: ByteString
        fileprivate var offset = 0

        package mutating func next() -> [ByteString]? {
            packed.withBytes { bytes in
                guard let count = Self.number(in: bytes, at: &offset), count > 0 else { return nil }
                var words: [ByteString] = []
                words.reserveCapacity(count)
                while words.count < count {
                    guard let length = Self.number(in: bytes, at: &offset) else { return nil }
                    words.append(ByteString(copying: UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + length])))
                    offset += length
                }
                return words
            }
        }

        /// Reads a number that is not above the number of bytes after it.
        private static func number(in bytes: UnsafeRawBufferPointer, at offset: inout Int) -> Int? {
            var number = 0
            var shift = 0
            // Five groups of seven bits hold the length of any command.
            while offset < bytes.count, shift < 5 * 7 {
                let byte = bytes[offset]
                number |= Int(byte & 127) << shift
                shift += 7
                offset += 1
                if byte < 128 { return number <= bytes.count - offset ? number : nil }
            }
            return nil
        }
    }
}

extension CommandList: Codable, WireCodable {
    package init(wire reader: inout WireReader) throws { packed = try reader.read() }

    package func write(to writer: inout WireWriter) throws { try writer.write(packed) }

    package init(from decoder: any Decoder) throws { packed = try ByteString(from: decoder) }

    package func encode(to encoder: any Encoder) throws { try packed.encode(to: encoder) }
}
