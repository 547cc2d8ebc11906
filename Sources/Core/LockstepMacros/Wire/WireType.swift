import SwiftSyntax

/// A struct or an enum as the macro has parsed it, from which the encoding is generated.
struct WireType {
    /// The access modifier of generated declarations, with a trailing space; or empty.
    let access: String
    var shape: Shape

    enum Shape {
        case fields([WireField])
        /// An enum that is written as its raw value.
        case rawValue([WireCase])
        case cases([WireCase])
    }
}

/// A stored property, or one of the values that a case carries.
struct WireField {
    /// The name in the bytes.
    let key: String
    /// The name of the property as spelled; of a value, the label as spelled, or nil if it has none.
    let name: String?
    /// The type of a case's value, as spelled; nil for a property.
    let type: String?
    /// The field's position in the declaration.
    let index: Int
    let presence: Presence
    /// False of a constant that has its value already.
    var isRead = true

    /// The optionality of the type, as far as its spelling tells. Nothing is written for nil.
    enum Presence {
        case always, optional, unknown
    }
}

/// A case of an enum.
struct WireCase {
    /// The name as spelled, perhaps in backticks.
    let name: String
    /// The fields, in declaration order.
    let fields: [WireField]
}

extension [WireField] {
    /// The fields in the order of the format: sorted by the bytes of their encoded names.
    var inOrder: [WireField] { sorted { $0.key.precedesAsFieldName($1.key) } }
}

extension String {
    /// Returns true if a field of this name is encoded before a field of another name.
    func precedesAsFieldName(_ other: String) -> Bool { encoded.lexicographicallyPrecedes(other.encoded) }

    /// The bytes of the string as `WireWriter` writes it.
    private var encoded: [UInt8] {
        var head: [UInt8] = []
        var rest = utf8.count
        if rest < 0x40 {
            head = [0x80 + UInt8(rest)]
        } else {
            head = [0xCA]
            while rest >= 0x80 {
                head.append(UInt8(rest & 0x7F) | 0x80)
                rest >>= 7
            }
            head.append(UInt8(rest))
        }
        return head + utf8
    }
}
