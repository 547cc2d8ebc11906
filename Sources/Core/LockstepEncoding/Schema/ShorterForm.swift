/// A method without some parameters that have constant defaults, as an earlier release may have declared the method.
///
/// A call travels in the shortest form that has all of its other arguments. So releases before and after a new parameter write
/// the same bytes into rings, logs and timers, until a caller gives that parameter another value.
package struct ShorterForm: Sendable, Hashable, Codable {
    package let number: UInt32
    /// The full name without the omitted parameters.
    package let name: String
    /// The position of the parameter that this form omits, beside those that the longer forms omit.
    package let place: Int
    /// The encoded default of that parameter.
    package let value: [UInt8]

    package init(number: UInt32, name: String, place: Int, value: [UInt8]) {
        self.number = number
        self.name = name
        self.place = place
        self.value = value
    }
}

extension ActorSchema.Method {
    /// The method as declared, and then as each of its shorter forms calls it.
    package var forms: [Self] {
        var forms = [self]
        var omitted: Set<Int> = []
        func kept<Element>(_ all: [Element]) -> [Element] {
            all.indices.filter { !omitted.contains($0) }.map { all[$0] }
        }
        for shorter in shorterForms ?? [] {
            omitted.insert(shorter.place)
            var form = Self(
                number: shorter.number, name: name, oldName: shorter.name, kind: kind, signature: kept(signature),
                failure: failure, keys: keys)
            form.parameters.types = kept(parameters.types)
            forms.append(form)
        }
        return forms
    }

    /// The numbers of ``forms``.
    package var numbers: [UInt32] { [number] + (shorterForms ?? []).map(\.number) }
}

extension ActorSchema {
    /// All forms of all methods, by the numbers that travel with their calls.
    package var methodsByNumber: [UInt32: Method] {
        Dictionary(methods.flatMap(\.forms).map { ($0.number, $0) }) { first, _ in first }
    }

    /// Returns the method that has a form of this number.
    package func method(numbered number: UInt32) -> Method? {
        methods.first { $0.number == number || $0.shorterForms?.contains { $0.number == number } == true }
    }

    /// Returns the methods of another release whose shorter calls this release would run with other arguments.
    func changedDefaults(since other: ActorSchema) -> [Method] {
        other.methods.filter { former in
            guard let formerForms = former.shorterForms else { return false }
            let heirs = heirs(of: former)
            // With two heirs, a shorter form has become a method of its own.
            guard heirs.count == 1 else { return heirs.count > 1 }
            return (heirs[0].shorterForms ?? []).contains { form in
                formerForms.contains { $0.number == form.number && $0 != form }
            }
        }
    }

    /// Returns the methods that run the calls of another release's method, in any of its forms.
    func heirs(of other: Method) -> [Method] {
        let numbers = Set(other.numbers)
        return methods.filter { !numbers.isDisjoint(with: $0.numbers) }
    }
}

extension CallArguments {
    /// Returns true if an argument has the encoding of its parameter's default. Code that ``Replicated(level:)`` generates calls it.
    @inlinable
    public static func isDefault<Value: Codable>(_ value: Value, _ usual: Value) -> Bool {
        if Value.self == Bool.self { return value as? Bool == usual as? Bool }
        if Value.self == Int.self { return value as? Int == usual as? Int }
        return haveOneEncoding(value, usual)
    }

    @usableFromInline
    static func haveOneEncoding<Value: Codable>(_ value: Value, _ usual: Value) -> Bool {
        let scratchSize = 256
        return withUnsafeTemporaryAllocation(byteCount: scratchSize, alignment: 8) { scratch in
            var both = CallArguments(lent: scratch)
            do {
                try both.add(usual)
                let size = both.byteCount
                // The limit keeps a large argument from being encoded twice.
                both.limit = size + scratchSize
                try both.add(value)
                return both.withBytes { $0[..<size].elementsEqual($0[size...]) }
            } catch {
                // The call encodes the argument next, and reports any error other than the limit.
                return false
            }
        }
    }
}
