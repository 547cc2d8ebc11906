/// Writes replies in the Redis protocol, RESP2 or RESP3.
package struct Reply: Sendable {
    /// The most bytes of the replies to one request.
    static let bytesMax = 200 << 20

    package var bytes: [UInt8] = []
    package var usesRESP3: Bool
    /// The size at which the reply of the running command is cut off.
    var limit = Reply.bytesMax
    /// True if strings were left out at ``limit``.
    package private(set) var isTruncated = false

    package init(usesRESP3: Bool = false) { self.usesRESP3 = usesRESP3 }

    /// Takes back all that was written after `count` bytes.
    package mutating func truncate(to count: Int) {
        bytes.removeLast(bytes.count - count)
        isTruncated = false
    }

    private mutating func line(_ type: Unicode.Scalar, _ text: String) {
        bytes.append(UInt8(ascii: type))
        bytes += text.utf8.lazy.map { $0 == 13 || $0 == 10 ? 32 : $0 }
        endLine()
    }

    private mutating func line(_ type: Unicode.Scalar, _ number: Int) {
        // The line is built from its end. It has at most a type, a sign, 19 digits and two bytes of its end.
        withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 24) { line in
            var start = line.count
            func prepend(_ byte: UInt8) {
                start -= 1
                line[start] = byte
            }
            prepend(10)
            prepend(13)
            var rest = number.magnitude
            repeat {
                prepend(UInt8(ascii: "0") + UInt8(rest % 10))
                rest /= 10
            } while rest > 0
            if number < 0 { prepend(UInt8(ascii: "-")) }
            prepend(UInt8(ascii: type))
            bytes.append(contentsOf: UnsafeBufferPointer(rebasing: line[start...]))
        }
    }

    private mutating func endLine() {
        bytes.append(13)
        bytes.append(10)
    }

    package mutating func ok() { ("+OK\r\n" as StaticString).withUTF8Buffer { bytes.append(contentsOf: $0) } }

    /// Appends bytes that are in the protocol already.
    package mutating func append(_ encoded: ByteString) { encoded.withBytes { bytes += $0 } }

    package mutating func status(_ text: String) { line("+", text) }

    /// Writes the replies to `MULTI`, and to `count` commands after it.
    mutating func queued(_ count: Int) {
        ok()
        for _ in 0..<count { status("QUEUED") }
    }

    package mutating func error(_ error: CommandError) { line("-", error.text) }

    package mutating func integer(_ number: Int?) { if let number { line(":", number) } else { null() } }

    /// Writes 1 or 0.
    package mutating func flag(_ flag: Bool) { line(":", flag ? 1 : 0) }

    package mutating func null() { if usesRESP3 { line("_", "") } else { line("$", -1) } }

    package mutating func nullArray() { if usesRESP3 { line("_", "") } else { line("*", -1) } }

    package mutating func string(_ string: ByteString?) {
        guard let string else { return null() }
        string.withBytes { self.string(bytes: $0) }
    }

    mutating func string(bytes string: UnsafeRawBufferPointer) {
        guard bytes.count + string.count <= limit else { return isTruncated = true }
        line("$", string.count)
        // Otherwise the end of the line would double the memory of a long string.
        let end = bytes.count + string.count + 2
        if end > bytes.capacity { bytes.reserveCapacity(max(end, 2 * bytes.capacity)) }
        bytes.append(contentsOf: string)
        endLine()
    }

    /// Writes text that a person reads, such as that of `INFO`.
    package mutating func text(_ text: String) {
        guard usesRESP3 else { return string(ByteString(text)) }
        line("=", text.utf8.count + 4)
        bytes += "txt:\(text)\r\n".utf8
    }

    package mutating func score(_ score: Double?) {
        let text = score.map(ByteString.init(score:))
        if usesRESP3, let text { line(",", text.description) } else { string(text) }
    }

    /// Begins an array of `count` replies.
    package mutating func array(_ count: Int) { line("*", count) }

    /// Begins `count` pairs of a key and a value.
    package mutating func map(_ count: Int) { if usesRESP3 { line("%", count) } else { line("*", 2 * count) } }

    /// Begins a set of `count` replies.
    package mutating func set(_ count: Int) { line(usesRESP3 ? "~" : "*", count) }

    /// Begins a message of `count` replies for which the client has not asked.
    package mutating func push(_ count: Int) { line(usesRESP3 ? ">" : "*", count) }

    /// Begins `count` pairs, each of which begins with ``pair()``. RESP2 has them flat, and RESP3 has an array for each pair.
    mutating func pairs(_ count: Int) { array(usesRESP3 ? count : 2 * count) }

    mutating func pair() { if usesRESP3 { array(2) } }

    package mutating func strings(_ strings: some Collection<ByteString>) {
        array(strings.count)
        for string in strings { self.string(string) }
    }

    package mutating func integers(_ numbers: [Int]) {
        array(numbers.count)
        for number in numbers { integer(number) }
    }

    /// Writes a key and its value within a map.
    package mutating func field(_ name: ByteString, _ value: ByteString) {
        string(name)
        string(value)
    }

    /// Writes a key and its number within a map.
    package mutating func field(_ name: ByteString, number: Int?) {
        string(name)
        integer(number)
    }
}
