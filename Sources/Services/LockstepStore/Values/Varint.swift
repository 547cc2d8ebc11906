// Numbers in groups of seven bits, lowest first, for the packed forms. Only bytes that this process has written are read.
extension [UInt8] {
    mutating func append(varint number: UInt64) {
        var rest = number
        while rest >= 128 {
            append(UInt8(rest & 127) | 128)
            rest >>= 7
        }
        append(UInt8(rest))
    }
}

extension RandomAccessCollection<UInt8> where Index == Int {
    /// Returns the number at an offset, and advances the offset.
    func varint(at offset: inout Int) -> UInt64 {
        var number: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let byte = self[offset]
            offset += 1
            number |= UInt64(byte & 127) &<< shift
            if byte < 128 { return number }
            shift += 7
        }
    }
}
