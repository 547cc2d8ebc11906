// Takes apart a reply in the Redis protocol.
extension ByteString {
    package var isError: Bool { first == UInt8(ascii: "-") }

    /// False for a null, and for the missing reply of a command that blocks.
    var hasContent: Bool { !isEmpty && first != UInt8(ascii: "_") && number >= 0 }

    private var firstLineEnd: Int { firstIndex(of: UInt8(ascii: "\r")) ?? count }

    /// The number in the first line; 0 if that line has none.
    package var number: Int { firstLineEnd > 1 ? part(1..<firstLineEnd).integer ?? 0 : 0 }

    package var withoutLineEnd: ByteString { part(0..<Swift.max(count - 2, 0)) }

    package var afterFirstLine: ByteString { part(Swift.min(firstLineEnd + 2, count)..<count) }
}
