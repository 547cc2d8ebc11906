/// Checks the name of an error's type before Swift looks it up.
///
/// A mangled name is an expression. With generic arguments, it could make new types without a limit, and have the `init(from:)` of any
/// `Decodable` type run inside an error that wraps a value. `docs/ABI/Mangling.rst` of the Swift project has the grammar.
struct MangledName {
    private var rest: Substring

    /// Returns true for the name of a declared struct, enum or class, whose generic arguments are `Int`, `Double`, `Bool` or `String`.
    static func isDeclaredType(_ name: String) -> Bool {
        guard name.fitsSentence, name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }) else {
            return false
        }
        var reader = MangledName(rest: name[...])
        return reader.skipType()
    }

    private mutating func skipType() -> Bool {
        while let next = rest.first {
            if next.isNumber {
                guard skipIdentifier() else { return false }
                continue
            }
            rest.removeFirst()
            switch next {
            // A struct, an enum, a class, an extension, and the standard library.
            case "V", "O", "C", "E", "s": break
            // A type of the standard library.
            case "S": rest = rest.dropFirst()
            // Repeats of earlier parts, which end with a capital letter.
            case "A": rest = rest.drop { !$0.isUppercase }.dropFirst()
            case "y": return skipScalarArguments()
            default: return false
            }
        }
        return true
    }

    private mutating func skipScalarArguments() -> Bool {
        while rest != "G" {
            if skip("_") { continue }
            guard skip("S") else { return false }
            // Equal arguments have a count.
            _ = skip("2") || skip("3")
            guard let scalar = rest.popFirst(), "idbS".contains(scalar) else { return false }
        }
        return true
    }

    private mutating func skipIdentifier() -> Bool {
        var repeatsWords = skip("0")
        let isPunycode = repeatsWords && skip("0")
        if isPunycode { repeatsWords = false }
        repeat {
            while repeatsWords, rest.first?.isLetter == true { repeatsWords = rest.removeFirst().isLowercase }
            if skip("0") { return true }
            let digits = rest.prefix(while: \.isNumber)
            rest = rest[digits.endIndex...]
            if isPunycode { _ = skip("_") }
            guard let length = Int(digits), length <= rest.utf8.count else { return false }
            rest = rest.dropFirst(length)
        } while repeatsWords
        return true
    }

    private mutating func skip(_ character: Character) -> Bool {
        guard rest.first == character else { return false }
        rest.removeFirst()
        return true
    }
}
