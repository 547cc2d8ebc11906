import CLockstep

/// The cases of an enum, from the metadata that Swift keeps at run time.
enum EnumCases {
    /// Returns the number of cases of a type; nil if the type is not an enum.
    static func count(of type: Any.Type) -> Int? {
        var payloads = 0
        let count = lockstep_enum_case_count(unsafeBitCast(type, to: UnsafeRawPointer.self), &payloads)
        return count > 0 ? count : nil
    }

    /// Returns all cases of an enum without payloads, in declaration order; nil for any other type.
    static func values<T>(of type: T.Type) -> [T]? {
        var payloads = 0
        let count = lockstep_enum_case_count(unsafeBitCast(type, to: UnsafeRawPointer.self), &payloads)
        // Such a value is the number of its case, in as many bytes as the last one needs. C enums differ.
        guard count > 0, payloads == 0, MemoryLayout<T>.size == (count == 1 ? 0 : count <= 1 << 8 ? 1 : 2) else {
            return nil
        }
        return (0..<count).map { number in
            withUnsafeBytes(of: UInt64(number).littleEndian) { $0.load(as: T.self) }
        }
    }
}
