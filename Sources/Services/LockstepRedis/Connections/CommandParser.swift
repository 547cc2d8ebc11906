import LockstepStore
import NIOCore

/// Reads commands in the Redis protocol: arrays of strings, or lines of words as a person types them.
struct CommandParser {
    /// The most bytes of a command: room for the largest value, with its key and its options.
    static let commandBytesMax = 192 << 20
    /// The memory that a word takes beside its bytes. It counts towards the limits.
    fileprivate static let wordOverheadBytes = 32
    /// The most bytes of a typed line, as in Redis.
    private static let lineBytesMax = 64 << 10
    /// The most words of a command before the client has given the password, as in Redis.
    private static let unauthenticatedWordsMax = 10
    /// The most bytes of a word before the client has given the password, as in Redis.
    private static let unauthenticatedWordBytesMax = 16384
    /// The most words for which memory is reserved in advance. A header alone must not be able to claim much memory.
    private static let reservedWordsMax = 1024
    /// The most bytes of a header before its line ends. So few digits cannot overflow.
    private static let headerBytesMax = 18
    /// The most bytes of a key in ``takeGets(from:while:)``, during which a poller may wait.
    private static let shortKeyBytesMax = 1024
    /// The most empty commands that may arrive together. No other client gets a turn between them.
    private static let emptyCommandsMax = 4096

    /// False while the client may send only short commands.
    var isAuthenticated = true
    /// The words of the command that has partly arrived.
    private var words: [ByteString] = []
    /// The number of that command's words that have not arrived.
    private var missing = 0
    /// The memory that ``words`` takes.
    private(set) var partialBytes = 0

    /// Takes the next command from `input`; nil if its end has not arrived. After an error the connection must be closed.
    mutating func next(from input: inout ByteBuffer) throws(CommandError) -> [ByteString]? {
        var emptyCommands = 0
        while missing == 0 {
            guard emptyCommands <= Self.emptyCommandsMax else { throw Self.error("too many empty commands") }
            emptyCommands += 1
            guard let first = input.getInteger(at: input.readerIndex, as: UInt8.self) else { return nil }
            guard first == UInt8(ascii: "*") else {
                guard let words = try Self.line(from: &input) else { return nil }
                if words.isEmpty { continue } else { return words }
            }
            guard let (count, length) = try Self.header(of: input, named: "multibulk") else { return nil }
            guard count <= Int32.max else { throw Self.error("invalid multibulk length") }
            guard isAuthenticated || count <= Self.unauthenticatedWordsMax else {
                throw Self.error("unauthenticated multibulk length")
            }
            input.moveReaderIndex(forwardBy: length)
            missing = max(0, count)
            words.reserveCapacity(min(missing, Self.reservedWordsMax))
        }
        while missing > 0 {
            guard let word = try word(from: &input) else { return nil }
            words.append(word)
            missing -= 1
        }
        partialBytes = 0
        return exchange(&words, with: [])
    }

    /// Passes the keys of the whole `GET` commands at the start of `input` to `answer`, and takes each command for which that returns true.
    /// Unlike ``next(from:)``, this needs no memory.
    func takeGets(from input: inout ByteBuffer, while answer: (ByteString) -> Bool) {
        guard missing == 0 else { return }
        input.readWithUnsafeReadableBytes { bytes in
            var taken = 0
            while let (key, length) = Self.get(atStartOf: UnsafeRawBufferPointer(rebasing: bytes[taken...])),
                answer(key)
            {
                taken += length
            }
            return taken
        }
    }

    /// Returns the key and the length of a whole `GET` with a short key; nil for any other bytes.
    private static func get(atStartOf bytes: UnsafeRawBufferPointer) -> (key: ByteString, length: Int)? {
        func begins(with text: StaticString) -> Bool { text.withUTF8Buffer { bytes.starts(with: $0) } }
        guard begins(with: "*2\r\n$3\r\nGET\r\n$") || begins(with: "*2\r\n$3\r\nget\r\n$") else { return nil }
        let keyHeader = 13
        let (count, headerEnd) = number(atStartOf: UnsafeRawBufferPointer(rebasing: bytes[keyHeader...]))
        let start = keyHeader + headerEnd + 2
        guard let count, (0...shortKeyBytesMax).contains(count), start + count + 2 <= bytes.count else { return nil }
        return (ByteString(copying: UnsafeRawBufferPointer(rebasing: bytes[start..<start + count])), start + count + 2)
    }

    private mutating func word(from input: inout ByteBuffer) throws(CommandError) -> ByteString? {
        guard let first = input.getInteger(at: input.readerIndex, as: UInt8.self) else { return nil }
        guard first == UInt8(ascii: "$") else { throw Self.error("expected '$', got '\(Unicode.Scalar(first))'") }
        guard let (count, start) = try Self.header(of: input, named: "bulk") else { return nil }
        guard (0...CommandRunner.argumentBytesMax).contains(count) else { throw Self.error("invalid bulk length") }
        guard isAuthenticated || count <= Self.unauthenticatedWordBytesMax else {
            throw Self.error("unauthenticated bulk length")
        }
        guard partialBytes + count <= Self.commandBytesMax else {
            throw Self.error("a command may have at most \(Self.commandBytesMax >> 20) MiB")
        }
        guard input.readableBytes >= start + count + 2 else { return nil }
        defer { input.moveReaderIndex(forwardBy: start + count + 2) }
        partialBytes += count + Self.wordOverheadBytes
        return input.withUnsafeReadableBytes {
            ByteString(copying: UnsafeRawBufferPointer(rebasing: $0[start..<start + count]))
        }
    }

    /// Returns the number in a line such as `$5`, and the length of that line; nil if the line has not arrived.
    private static func header(of input: ByteBuffer, named name: StaticString) throws(CommandError) -> (
        number: Int, length: Int
    )? {
        let (number, end) = input.withUnsafeReadableBytes(Self.number(atStartOf:))
        guard end + 2 <= input.readableBytes else { return nil }
        guard let number else { throw error("invalid \(name) length") }
        return (number, end + 2)
    }

    /// Returns the number in a header, or nil if the header is malformed or incomplete, and the offset after the digits.
    private static func number(atStartOf bytes: UnsafeRawBufferPointer) -> (number: Int?, end: Int) {
        let isNegative = bytes.count > 1 && bytes[1] == UInt8(ascii: "-")
        let firstDigit = isNegative ? 2 : 1
        var number = 0
        var end = firstDigit
        while end < min(bytes.count, headerBytesMax), case let digit = bytes[end] &- UInt8(ascii: "0"), digit < 10 {
            number = number * 10 + Int(digit)
            end += 1
        }
        let isComplete = end > firstDigit && end < bytes.count && bytes[end] == UInt8(ascii: "\r")
        guard isComplete else { return (nil, end) }
        return (isNegative ? -number : number, end)
    }

    private static func line(from input: inout ByteBuffer) throws(CommandError) -> [ByteString]? {
        let bytes = input.readableBytesView.prefix(lineBytesMax + 1)
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")) else {
            guard bytes.count <= lineBytesMax else { throw error("too big inline request") }
            return nil
        }
        var rest = ArraySlice(bytes[..<end])
        var words = [ByteString]()
        input.moveReaderIndex(to: end + 1)
        while true {
            rest = rest.drop(while: isSpace)
            guard !rest.isEmpty else { return words }
            words.append(ByteString(try word(from: &rest)))
        }
    }

    private static func isSpace(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) }

    /// Takes a word of a line. Between double quotes, a backslash begins `\n`, `\xff` and the like.
    private static func word(from line: inout ArraySlice<UInt8>) throws(CommandError) -> [UInt8] {
        var word = [UInt8]()
        var quote: UInt8?
        while let byte = line.popFirst() {
            switch (Unicode.Scalar(byte), quote.map(Unicode.Scalar.init)) {
            case (_, nil) where isSpace(byte): return word
            case ("\"", nil), ("'", nil): quote = byte
            case ("\"", "\""), ("'", "'"):
                guard line.first.map(isSpace) ?? true else { throw error("unbalanced quotes in request") }
                return word
            case ("\\", "'") where line.first == quote: word.append(line.removeFirst())
            case ("\\", "\"") where !line.isEmpty: word.append(escapedByte(from: &line))
            default: word.append(byte)
            }
        }
        guard quote == nil else { throw error("unbalanced quotes in request") }
        return word
    }

    private static func escapedByte(from line: inout ArraySlice<UInt8>) -> UInt8 {
        let first = line.removeFirst()
        if first == UInt8(ascii: "x"), line.count >= 2,
            let byte = UInt8(String(decoding: line.prefix(2), as: UTF8.self), radix: 16)
        {
            line.removeFirst(2)
            return byte
        }
        return switch Unicode.Scalar(first) {
        case "a": 0x07
        case "b": 0x08
        case "t": UInt8(ascii: "\t")
        case "n": UInt8(ascii: "\n")
        case "r": UInt8(ascii: "\r")
        default: first
        }
    }

    private static func error(_ reason: String) -> CommandError { CommandError("Protocol error: \(reason)") }
}

extension [ByteString] {
    /// The memory that a command takes, as the limits count it.
    var byteCount: Int { reduce(0) { $0 + $1.count + CommandParser.wordOverheadBytes } }
}
