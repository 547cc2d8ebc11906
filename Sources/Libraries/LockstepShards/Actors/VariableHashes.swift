/// The hashes of an actor's long variables, so that an update encodes only the variables and the elements that it has changed.
///
/// The hash of a state consists of the hashes of its variables. It does not depend on which of them are kept, so a replica that has
/// decoded a state agrees with a replica that has run the state's updates.
@_documentation(visibility: internal)
public struct VariableHashes: Sendable {
    /// The size of an encoding, in bytes, up to which hashing a standard value again costs less than keeping its hash.
    private static let shortBytesMax = 256

    @usableFromInline
    struct Kept: Sendable {
        @usableFromInline let variable: Int
        @usableFromInline var hash: UInt64
        /// The hash of each element, in the order of iteration; empty if the collection was hashed in one piece.
        @usableFromInline var ofElements: [UInt64] = []
        /// The size of the encodings that were hashed, in bytes.
        var hashedBytes = 0

        @usableFromInline
        init(variable: Int, hash: UInt64) {
            self.variable = variable
            self.hash = hash
        }
    }

    @usableFromInline var kept: [Kept] = []

    /// Keeps no hash.
    @inlinable public init() {}

    @usableFromInline subscript(variable: Int) -> Kept? { kept.first { $0.variable == variable } }

    /// Returns true for a standard type of a fixed size, such as a number. Its values need neither a hash of their own nor a check.
    @inlinable
    static func isScalar<Value>(_ type: Value.Type) -> Bool { _isPOD(type) && type is any StandardValue.Type }

    // MARK: - Writing

    /// Appends a variable as a field, unless it is nil. For a hash, it appends the variable's hash, unless the variable is a scalar.
    @inlinable
    public func write<Value: Codable>(
        _ value: Value?, at variable: Int, named name: StaticString, to writer: inout WireWriter
    ) throws {
        guard writer.isHashing, !Self.isScalar(Value.self), let value else {
            return try writer.writeField(name, value)
        }
        try writer.writeField(name, hash(of: value, at: variable))
    }

    /// Does the same for a variable of a fixed size, without looking up a conformance.
    @inlinable
    public func write<Value: Codable & WireCodable & BitwiseCopyable>(
        _ value: Value?, at variable: Int, named name: StaticString, to writer: inout WireWriter
    ) throws {
        guard writer.isHashing, !Self.isScalar(Value.self), let value else {
            return try writer.writeField(name, value)
        }
        try writer.writeField(name, StateHasher.digest { try value.write(to: &$0) })
    }

    /// Always throws, for a variable that cannot be stored.
    public func write<Value>(_ value: Value?, at variable: Int, named name: StaticString, to writer: inout WireWriter)
        throws
    {
        try writer.writeField(name, value)
    }

    @usableFromInline
    func hash<Value: Codable>(of value: Value, at variable: Int) -> UInt64 {
        (self[variable] ?? Self.hashWhole(value, at: variable)).hash
    }

    // MARK: - After an update

    /// Takes over or renews the hash of a variable.
    ///
    /// - Throws: An error if a changed value cannot be encoded and decoded again.
    @inlinable
    public mutating func note<Value: Codable>(
        _ value: Value, at variable: Int, since previous: Value, _ previousHashes: VariableHashes
    ) throws {
        if Self.isScalar(Value.self) { return }
        try noteChange(of: value, at: variable, since: previous, previousHashes)
    }

    /// Does the same for an array, in code that the compiler specializes for its elements.
    @inlinable
    public mutating func note<Element: Codable>(
        _ value: [Element], at variable: Int, since previous: [Element], _ previousHashes: VariableHashes
    ) throws {
        try noteElements(of: value, at: variable, since: previous, previousHashes)
    }

    /// Does the same for a dictionary.
    @inlinable
    public mutating func note<Key: Codable, Value: Codable>(
        _ value: [Key: Value], at variable: Int, since previous: [Key: Value], _ previousHashes: VariableHashes
    ) throws {
        try noteElements(of: value, at: variable, since: previous, previousHashes)
    }

    /// Does nothing, for a variable that cannot be stored.
    public mutating func note<Value>(
        _ value: Value, at variable: Int, since previous: Value, _ previousHashes: VariableHashes
    ) throws {}

    @inlinable
    mutating func noteElements<Elements: ElementwiseHashable & Codable>(
        of value: Elements, at variable: Int, since previous: Elements, _ previousHashes: VariableHashes
    ) throws {
        let earlier = previousHashes[variable]
        guard !StoredBits.areEqual(value, previous), Self.keepsElementHashes(of: Elements.self, after: earlier) else {
            return try noteChange(of: value, at: variable, since: previous, previousHashes)
        }
        kept.append(try Self.hashChanges(of: value, at: variable, since: previous, earlier))
    }

    /// Returns true if finding the unchanged elements costs less than encoding them: if they need a check, or are long and no scalars.
    @inlinable
    static func keepsElementHashes<Elements: ElementwiseHashable>(of type: Elements.Type, after earlier: Kept?) -> Bool
    {
        earlier != nil && !_isPOD(Elements.Element.self) || DecodingCheck.covers(type)
    }

    @usableFromInline
    mutating func noteChange<Value: Codable>(
        of value: Value, at variable: Int, since previous: Value, _ previousHashes: VariableHashes
    ) throws {
        let earlier = previousHashes[variable]
        let isChanged = !StoredBits.areEqual(value, previous)
        if !isChanged, let earlier { return kept.append(earlier) }
        func hashChanges<Elements: ElementwiseHashable>(of elements: Elements) throws -> Kept? {
            guard Self.keepsElementHashes(of: Elements.self, after: earlier) else { return nil }
            // The previous value of an optional collection may be nil.
            let previous = Self.elements(of: previous) as? Elements
            return try Self.hashChanges(of: elements, at: variable, since: previous, earlier)
        }
        let needsCheck = DecodingCheck.covers(Value.self)
        let elements = needsCheck || earlier != nil ? Self.elements(of: value) : nil
        if let elements, let hashes = try hashChanges(of: elements) { return kept.append(hashes) }
        if needsCheck, isChanged { try DecodingCheck.run(on: value) }
        // A value of a fixed size is short.
        guard !_isPOD(Value.self) else { return }
        let whole = Self.hashWhole(value, at: variable)
        if needsCheck || whole.hashedBytes > Self.shortBytesMax { kept.append(whole) }
    }

    // MARK: - Hashing

    /// Returns the array, the set or the dictionary that a value is, also inside an optional; nil for any other value.
    private static func elements<Value>(of value: Value) -> (any ElementwiseHashable)? {
        // Casting a value takes several times as long as testing its type.
        guard Value.self is any ElementwiseHashable.Type || Value.self is any ExpressibleByNilLiteral.Type else {
            return nil
        }
        guard let elements = value as? any ElementwiseHashable, !type(of: elements).isBytes else { return nil }
        return elements
    }

    private static func hashWhole<Value: Codable>(_ value: Value, at variable: Int) -> Kept {
        var bytes = 0
        let hash =
            if let elements = elements(of: value) {
                hashElements(of: elements, counting: &bytes)
            } else {
                StateHasher.digest { writer in
                    try writer.write(value)
                    bytes = writer.count
                }
            }
        var whole = Kept(variable: variable, hash: hash)
        whole.hashedBytes = bytes
        return whole
    }

    private static func hashElements<Elements: ElementwiseHashable>(of elements: Elements, counting bytes: inout Int)
        -> UInt64
    {
        var hash = UInt64(elements.count)
        Elements.withElementWriter { write in
            for element in elements {
                let elementHash = StateHasher.digest { writer in
                    try write(element, &writer)
                    bytes += writer.count
                }
                hash = Elements.combine(hash, withElement: elementHash)
            }
        }
        return hash
    }

    /// Checks and hashes the new elements of a collection, and takes over the hashes of the other elements.
    @inlinable
    static func hashChanges<Elements: ElementwiseHashable>(
        of elements: Elements, at variable: Int, since previous: Elements?, _ earlier: Kept?
    ) throws -> Kept {
        let needsCheck = DecodingCheck.covers(Elements.self)
        var result = Kept(variable: variable, hash: UInt64(elements.count))
        result.ofElements.reserveCapacity(elements.count)
        let known = earlier.flatMap { $0.ofElements.isEmpty ? nil : $0.ofElements }
        if let known, let previous { result.ofElements += known[..<StoredBits.commonPrefixLength(elements, previous)] }
        result.hash = result.ofElements.reduce(result.hash, Elements.combine)
        var unchanged = previous.map { UnchangedElements(in: $0, from: result.ofElements.count) }
        try Elements.withElementWriter { write in
            for element in elements.dropFirst(result.ofElements.count) {
                let offset = unchanged?.offset(ofNext: element)
                if offset == nil, needsCheck { try Elements.checkDecoding(of: element) }
                let hash =
                    if let offset, let known { known[offset] } else { StateHasher.digest { try write(element, &$0) } }
                result.ofElements.append(hash)
                result.hash = Elements.combine(result.hash, withElement: hash)
            }
        }
        return result
    }
}
