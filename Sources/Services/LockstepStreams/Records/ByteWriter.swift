/// Writes the values that ``ByteReader`` reads.
package struct ByteWriter {
    /// The bytes so far.
    package var written: [UInt8] = []

    package init() {}

    package mutating func int8(_ number: Int) { written.append(UInt8(truncatingIfNeeded: number)) }
    package mutating func int16(_ number: Int) { integer(number, byteCount: 2) }
    package mutating func int32(_ number: Int) { integer(number, byteCount: 4) }
    package mutating func int64(_ number: Int) { integer(number, byteCount: 8) }

    private mutating func integer(_ number: Int, byteCount: Int) {
        for index in (0..<byteCount).reversed() { int8(number >> (8 * index)) }
    }

    mutating func varint(_ number: Int) { unsignedVarint(UInt(bitPattern: number << 1 ^ number >> 63)) }

    package mutating func unsignedVarint(_ number: UInt) {
        var bits = number
        while bits >= 128 {
            written.append(UInt8(bits & 127) | 128)
            bits >>= 7
        }
        written.append(UInt8(bits))
    }

    mutating func varintBytes(_ bytes: [UInt8]?) {
        varint(bytes?.count ?? -1)
        written += bytes ?? []
    }

    package mutating func bytes(_ bytes: [UInt8]) {
        int32(bytes.count)
        written += bytes
    }

    /// Writes the first 32,767 bytes of a string, or null.
    package mutating func string(_ string: String?) {
        guard let bytes = string?.utf8.prefix(Int(Int16.max)) else { return int16(-1) }
        int16(bytes.count)
        written += bytes
    }

    package mutating func array<Element>(
        _ elements: some Collection<Element>, _ write: (inout ByteWriter, Element) -> Void
    ) {
        int32(elements.count)
        for element in elements { write(&self, element) }
    }
}

extension [UInt8] {
    /// Overwrites some bytes by a big-endian number.
    package mutating func overwrite(_ positions: Range<Int>, with number: Int) {
        for position in positions {
            let laterBytes = positions.upperBound - 1 - position
            self[position] = UInt8(truncatingIfNeeded: number >> (8 * laterBytes))
        }
    }
}
