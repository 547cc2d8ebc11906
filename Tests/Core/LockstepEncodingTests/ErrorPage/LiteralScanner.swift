/// Finds the string literals of a formatted Swift file, each with the code that leads up to it.
struct LiteralScanner {
    /// One string literal, or several that are joined by `+` or by the `mend:` of a `FabricError`.
    struct Literal {
        /// The text, with a ‹placeholder› for each interpolation.
        var text: String
        /// The beginnings of the enclosing statements and calls, each bracket written as `(`:
        /// `struct Node (func wait) throws (throw LockstepError(.timedOut, `.
        let context: String
    }

    private let bytes: [UInt8]
    private var index = 0
    private var statement: [UInt8] = []
    private var enclosing: [(statement: [UInt8], isBlock: Bool)] = []
    private var literals: [Literal] = []

    static func literals(in bytes: [UInt8]) -> [Literal] {
        var scanner = LiteralScanner(bytes: bytes + [.newline, 0, 0])
        while scanner.index < bytes.count { scanner.step() }
        return scanner.literals
    }

    private init(bytes: [UInt8]) { self.bytes = bytes }

    private mutating func step() {
        let byte = bytes[index]
        index += 1
        if byte == .slash, bytes[index] == .slash {
            while bytes[index] != .newline { index += 1 }
        } else if byte == .quote {
            addLiteral()
        } else if byte == .open || byte == .openBlock {
            enclosing.append((statement, byte == .openBlock))
            statement = []
        } else if byte == .close || byte == .closeBlock {
            statement = (enclosing.popLast()?.statement ?? []) + [byte]
        } else if byte == .newline {
            skipSpaces()
            let continues = "?:+{".utf8.contains(bytes[index]) || statement.last == UInt8(ascii: "=")
            if enclosing.last?.isBlock ?? true, !continues { statement = [] }
        } else {
            statement.append(byte)
        }
    }

    private mutating func addLiteral() {
        let text = readLiteral()
        let code = String(decoding: statement.filter { $0 != .space }, as: UTF8.self)
        if code.hasSuffix("\"+") {
            literals[literals.count - 1].text += text
        } else if code.hasPrefix("\""), code.hasSuffix("mend:") {
            literals[literals.count - 1].text += ": ‹errno›. " + text
        } else {
            let context = enclosing.flatMap { $0.statement + [.open] } + statement
            literals.append(Literal(text: text, context: String(decoding: context, as: UTF8.self)))
        }
        statement.append(.quote)
    }

    /// Reads a literal whose first quote has been read. Line breaks become spaces.
    private mutating func readLiteral() -> String {
        let isMultiline = isAtQuotes(2)
        if isMultiline { index += 2 }
        var text: [UInt8] = []
        while !isAtQuotes(isMultiline ? 3 : 1) {
            let byte = bytes[index]
            index += 1
            if byte == .newline {
                skipSpaces()
                if !text.isEmpty, !isAtQuotes(3) { text.append(.space) }
            } else {
                text += byte == .backslash ? readEscape() : [byte]
            }
        }
        index += isMultiline ? 3 : 1
        return String(decoding: text, as: UTF8.self)
    }

    private mutating func readEscape() -> [UInt8] {
        let byte = bytes[index]
        index += 1
        if byte == .open { return Array("‹\(readPlaceholder())›".utf8) }
        guard byte == .newline else { return [byte == UInt8(ascii: "n") ? .space : byte] }
        skipSpaces()
        return []
    }

    /// Reads an interpolation and returns a name for it: `count` for `call.bytes.count`, `names` for `names.joined()`.
    private mutating func readPlaceholder() -> Substring {
        let start = index
        var depth = 1
        while depth > 0 {
            let byte = bytes[index]
            index += 1
            if byte == .quote { _ = readLiteral() }
            depth += byte == .open ? 1 : byte == .close ? -1 : 0
        }
        let code = String(decoding: bytes[start..<index], as: UTF8.self)
        // The argument of `prefix` is a limit, and does not name the value.
        let value = code.split(separator: ".prefix(").first ?? ""
        let path = value.replacing(": ", with: "(").prefix { !" ,)[\"".contains($0) }
        let names = path.replacing("(", with: "(.").split(separator: ".")
        return names.last { $0.first?.isLetter == true && $0.last != "(" && $0 != "map" } ?? "value"
    }

    private func isAtQuotes(_ count: Int) -> Bool {
        bytes[index] == .quote && bytes[index..<index + count].allSatisfy { $0 == .quote }
    }

    private mutating func skipSpaces() {
        while bytes[index] == .space { index += 1 }
    }
}

extension UInt8 {
    fileprivate static let newline = UInt8(ascii: "\n")
    fileprivate static let space = UInt8(ascii: " ")
    fileprivate static let quote = UInt8(ascii: "\"")
    fileprivate static let slash = UInt8(ascii: "/")
    fileprivate static let backslash = UInt8(ascii: "\\")
    fileprivate static let open = UInt8(ascii: "(")
    fileprivate static let close = UInt8(ascii: ")")
    fileprivate static let openBlock = UInt8(ascii: "{")
    fileprivate static let closeBlock = UInt8(ascii: "}")
}
