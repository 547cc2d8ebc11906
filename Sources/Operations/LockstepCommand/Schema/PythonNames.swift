/// The names of one Python scope. Each name is given once.
struct PythonNames {
    private static let keywords: Set = [
        "False", "None", "True", "and", "as", "assert", "async", "await", "break", "class", "continue", "def", "del",
        "elif", "else",
        "except", "finally", "for", "from", "global", "if", "import", "in", "is", "lambda", "nonlocal", "not", "or",
        "pass", "raise",
        "return", "try", "while", "with", "yield",
    ]

    private(set) var taken: Set<String>

    init(reserving names: Set<String> = []) { taken = names }

    /// Returns the first free candidate. If there is none, the last candidate gets underscores.
    mutating func take(_ candidates: String...) -> String {
        let candidates = candidates.map { Self.keywords.contains($0) ? $0 + "_" : $0 }
        var name = candidates.first { !taken.contains($0) } ?? candidates.last ?? ""
        while !taken.insert(name).inserted { name += "_" }
        return name
    }
}

extension String {
    /// The words of a name, which underscores, capitals and other characters separate: `parseHTTPReply` has parse, HTTP and Reply.
    private var words: [String] {
        let characters = Array(self)
        var words = [""]
        for (index, character) in characters.enumerated() {
            guard character.isLetter || character.isASCII && character.isNumber else {
                words.append("")
                continue
            }
            let isBeforeSmall = characters.dropFirst(index + 1).first?.isLowercase == true
            if character.isUppercase, index > 0, !characters[index - 1].isUppercase || isBeforeSmall {
                words.append("")
            }
            words[words.count - 1].append(character)
        }
        words.removeAll(where: \.isEmpty)
        // A name must begin with a letter. This also names the values of a case that have no label: `_0` becomes `value_0`.
        return words.first?.first?.isLetter == true ? words : ["value"] + words
    }

    var snakeCased: String { words.joined(separator: "_").lowercased() }

    var capitalizedWords: String { words.map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined() }

    /// The text as a Python literal.
    var pythonLiteral: String {
        let escaped = unicodeScalars.map { scalar in
            guard scalar.value < 0x20 || scalar == "\"" || scalar == "\\" else { return String(scalar) }
            return "\\x" + String(0x100 + scalar.value, radix: 16).dropFirst()
        }
        return "\"\(escaped.joined())\""
    }
}
