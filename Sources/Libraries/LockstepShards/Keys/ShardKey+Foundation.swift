import FoundationEssentials

extension UUID: ShardKey {
    /// True.
    public static var hasOneEncoding: Bool { true }

    /// The text form in lowercase, such as `3f2504e0-4f89-41d3-9a0c-0305e82c3301`.
    public var keyBytes: [UInt8] { withText(isUppercase: false) { Array($0) } }

    /// The position of the text form, which is computed without an allocation.
    public var keyPosition: KeyPosition { withText(isUppercase: false) { KeyPosition(ofKeyBytes: $0) } }
}

extension Date: ShardKey {}
extension Decimal: ShardKey {}
