/// Compares the memory of two values that need not be `Equatable`. This type holds that unsafe access.
enum StoredBits {
    /// Returns true only if a value is an unchanged copy of another value. While both exist, a change of a collection or a string
    /// inside the copy gives that part new storage. Equal values may still have different bits.
    static func areEqual<Value>(_ one: Value, _ other: Value) -> Bool {
        withUnsafeBytes(of: one) { one in withUnsafeBytes(of: other) { one.elementsEqual($0) } }
    }
}
