import LockstepShards

/// Commands, each as its name and its arguments, in one block of bytes. Nested arrays would take longer to encode and to decode than
/// most commands take to run.
package struct CommandList: Sendable, Sequence {
    /// The commands around a transaction in a pipeline.
    package static let multi: [ByteString] = ["multi"]
    package static let exec: [ByteString] = ["exec"]

    /// The size from which decoded commands share the memory of their message. Fewer bytes are copied faster.
    private static let sharedBytesMin = 1 << 16

    fileprivate enum Storage {
        case own(ByteString)
        case shared(Blob)

        @inline(__always)
        func withBytes<Value>(_ body: (UnsafeRawBufferPointer) throws -> Value) rethrows -> Value {
            switch self {
            case .own(let bytes): try bytes.withBytes(body)
            case .shared(let blob): try blob.withUnsafeBytes(body)
            }
        }
    }

    /// For each command the number of its words, and then each word after its length. A number is in groups of seven bits.
    private let packed: Storage

    package init(_ commands: [[ByteString]]) {
        func size(of number: Int) -> Int { (Int.bitWidth - (number | 1).leadingZeroBitCount + 6) / 7 }
        let total = commands.reduce(0) { $1.reduce($0 + size(of: $1.count)) { $0 + size(of: $1.count) + $1.count } }
        let all = ByteString(count: total) { bytes in
            var end = 0
            func append(_ number: Int) {
                var rest = number
                repeat {
                    bytes[end] = UInt8(rest & 127) | (rest >= 128 ? 128 : 0)
                    end += 1
                    rest >>= 7
                } while rest > 0
            }
            for words in commands {
                append(words.count)
                for word in words {
                    append(word.count)
                    word.withBytes { UnsafeMutableRawBufferPointer(rebasing: bytes[end...]).copyMemory(from: $0) }
                    end += word.count
                }
            }
        }
        packed = .own(all)
    }

    package init(bytes: [UInt8]) { packed = .own(ByteString(bytes)) }

    var bytes: [UInt8] { packed.withBytes { Array($0) } }

    package var byteCount: Int { packed.withBytes { $0.count } }

    package func makeIterator() -> Iterator { Iterator(packed: packed) }

    /// The first word of each command. The other words are not copied.
    var names: [ByteString] { Iterator(packed: packed, wordsMax: 1).map { $0[0] } }

    /// Ends early at bytes that are malformed, and returns no command without a name.
    package struct Iterator: IteratorProtocol, Sequence {
        fileprivate let packed: Storage
        fileprivate var wordsMax = Int.max
        fileprivate var offset = 0

        package mutating func next() -> [ByteString]? {
            packed.withBytes { bytes in
                guard let count = Self.number(in: bytes, at: &offset), count > 0 else { return nil }
                var words: [ByteString] = []
                words.reserveCapacity(count)
                for index in 0..<count {
                    guard let length = Self.number(in: bytes, at: &offset) else { return nil }
                    if index < wordsMax {
                        words.append(
                            ByteString(copying: UnsafeRawBufferPointer(rebasing: bytes[offset..<offset + length])))
                    }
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
    package init(wire reader: inout WireReader) throws {
        var ahead = reader
        let isLong = try ahead.readBytes { $0.count >= Self.sharedBytesMin }
        packed = try isLong ? .shared(reader.read()) : .own(reader.read())
    }

    package func write(to writer: inout WireWriter) throws { try packed.withBytes { try writer.write(bytes: $0) } }

    package init(from decoder: any Decoder) throws { packed = .own(try ByteString(from: decoder)) }

    package func encode(to encoder: any Encoder) throws { try ByteString(bytes).encode(to: encoder) }
}
