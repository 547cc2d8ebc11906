extension ByteString {
    /// The SHA-1 hash of FIPS 180-4, as 40 hexadecimal digits. Redis names scripts by this hash; it protects nothing here.
    package var sha1: ByteString {
        func rotate(_ word: UInt32, by bits: UInt32) -> UInt32 { word << bits | word >> (32 - bits) }
        let length = (0..<8).map { UInt8(truncatingIfNeeded: (8 * count) >> (56 - 8 * $0)) }
        let message = bytes + [0x80] + repeatElement(0, count: (55 - count) & 63) + length
        var state: [UInt32] = [0x6745_2301, 0xEFCD_AB89, 0x98BA_DCFE, 0x1032_5476, 0xC3D2_E1F0]
        var words = [UInt32](repeating: 0, count: 80)
        for block in stride(from: 0, to: message.count, by: 64) {
            var a = state[0]
            var b = state[1]
            var c = state[2]
            var d = state[3]
            var e = state[4]
            for step in 0..<80 {
                words[step] =
                    step < 16
                    ? (0..<4).reduce(0) { $0 << 8 | UInt32(message[block + 4 * step + $1]) }
                    : rotate(words[step - 3] ^ words[step - 8] ^ words[step - 14] ^ words[step - 16], by: 1)
                let mixed: UInt32 =
                    switch step / 20 {
                    case 0: ((b & c) | (~b & d)) &+ 0x5A82_7999
                    case 1: (b ^ c ^ d) &+ 0x6ED9_EBA1
                    case 2: ((b & c) | ((b | c) & d)) &+ 0x8F1B_BCDC
                    default: (b ^ c ^ d) &+ 0xCA62_C1D6
                    }
                (a, b, c, d, e) = (rotate(a, by: 5) &+ mixed &+ e &+ words[step], a, rotate(b, by: 30), c, d)
            }
            state = zip(state, [a, b, c, d, e]).map(&+)
        }
        return ByteString(state.map { String(UInt64($0) | 1 << 32, radix: 16).dropFirst() }.joined())
    }
}
