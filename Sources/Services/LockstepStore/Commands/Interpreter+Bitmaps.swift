extension Command {
    /// The commands that read a string as bits, or as the registers of a HyperLogLog.
    static let bitmaps = [
        Command("getbit", 3) { try $0.getBit() },
        Command("setbit", 4, .grow) { try $0.setBit() },
        Command("bitcount", -2, .linear) { try $0.countBits() },
        Command("bitpos", -3, .linear) { try $0.findBit() },
        Command("bitop", -4, [.grow, .linear], keys: .range(first: 2, last: -1)) { try $0.combineBits() },
        Command("bitfield", -2, .grow) { try $0.bitField(mayWrite: true) },
        Command("bitfield_ro", -2) { try $0.bitField(mayWrite: false) },
        Command("pfadd", -2, .grow) { try $0.addToEstimate() },
        Command("pfcount", -2, keys: .all) { try $0.reply.integer($0.mergedEstimate().count) },
        Command("pfmerge", -2, .grow, keys: .all) { try $0.mergeEstimates() },
    ]
}

/// An integer of 1 to 64 bits within a string. Bit 0 is the highest bit of the first byte.
private struct BitField {
    enum Overflow { case wrap, saturate, fail }

    var isSigned = false
    var width = 1
    let offset: Int

    private var bytes: Range<Int> { offset / 8..<(offset + width + 7) / 8 }
    private var shift: Int { bytes.upperBound * 8 - offset - width }
    private var values: ClosedRange<Int128> {
        isSigned ? -1 << (width - 1)...(1 << (width - 1)) - 1 : 0...(1 << width) - 1
    }

    private func word(in string: StringValue) -> Int128 {
        let present = string.bytes(in: bytes)
        return present.reduce(0) { $0 << 8 | Int128($1) } << (8 * (bytes.count - present.count))
    }

    func value(in string: StringValue) -> Int { Int(wrapping(word(in: string) >> shift)) }

    private func wrapping(_ value: Int128) -> Int128 {
        (value - values.lowerBound) & (1 << width - 1) + values.lowerBound
    }

    /// Returns the value that the field stores for a number; nil if the number does not fit and must not be changed.
    func fitting(_ number: Int128, _ overflow: Overflow) -> Int? {
        guard !values.contains(number) else { return Int(number) }
        return switch overflow {
        case .wrap: Int(wrapping(number))
        case .saturate: Int(number < 0 ? values.lowerBound : values.upperBound)
        case .fail: nil
        }
    }

    func write(_ value: Int, to string: inout StringValue) {
        let mask = ((1 as Int128) << width - 1) << shift
        let word = word(in: string) & ~mask | Int128(value) << shift & mask
        let written = bytes.map { UInt8(truncatingIfNeeded: word >> (8 * (bytes.upperBound - 1 - $0))) }
        string.write(ByteString(written), at: bytes.lowerBound)
    }
}

extension Interpreter {
    /// Reads the offset of a bit. For a field, `#n` means `n` times its width.
    private func bitOffset(ofWidth width: Int? = nil) throws(CommandError) -> Int {
        let text = try arguments.next()
        let factor = text.first == UInt8(ascii: "#") ? width : nil
        let message = "bit offset is not an integer or out of range"
        guard let number = (factor == nil ? text : text.part(1..<text.count)).integer, number >= 0 else {
            throw CommandError(message)
        }
        let unitBits = factor ?? 1
        guard number < StringValue.bytesMax * 8 / unitBits else { throw .limit(message) }
        return number * unitBits
    }

    fileprivate func getBit() throws {
        let key = try arguments.next()
        let bit = BitField(offset: try bitOffset())
        reply.integer(bit.value(in: try keys.string(key) ?? StringValue()))
    }

    fileprivate func setBit() throws {
        let key = try arguments.next()
        let bit = BitField(offset: try bitOffset())
        guard let value = try arguments.next().integer, value == 0 || value == 1 else {
            throw CommandError("bit is not an integer or out of range")
        }
        var string = try keys.string(key) ?? StringValue()
        let former = bit.value(in: string)
        if former != value || bit.offset / 8 >= string.count {
            bit.write(value, to: &string)
            try keys.update(key, to: string.value)
        }
        reply.integer(former)
    }

    /// Reads an optional start, end and unit, and returns a function from the length of a string to the chosen bits.
    private func bitRange() throws -> (Int) -> Range<Int> {
        let first = arguments.isEmpty ? 0 : try arguments.integer()
        let last = arguments.isEmpty ? -1 : try arguments.integer()
        let unit = try !arguments.isEmpty && arguments.choice("BIT", "BYTE") ? 1 : 8
        try arguments.finish()
        return { count in
            let range = Self.range(first, last, of: count * 8 / unit)
            return range.lowerBound * unit..<range.upperBound * unit
        }
    }

    /// Calls `body` with the index of each byte that has some of `bits`, and with those bits, until `body` returns false.
    private func forEachByte(
        of string: StringValue, in bits: Range<Int>, inverted: Bool = false, _ body: (Int, UInt8) -> Bool
    ) {
        var rest = bits.lowerBound / 8..<(bits.upperBound + 7) / 8
        while !rest.isEmpty {
            let indices = rest.prefix(PagedString.pageBytes)
            let goesOn = string.bytes(in: indices).withBytes { bytes in
                zip(indices, bytes).allSatisfy { index, byte in
                    let mask =
                        UInt8.max >> max(0, bits.lowerBound - 8 * index) & .max
                        << max(0, 8 * index + 8 - bits.upperBound)
                    return body(index, (inverted ? ~byte : byte) & mask)
                }
            }
            rest = rest.dropFirst(goesOn ? indices.count : rest.count)
        }
    }

    fileprivate func countBits() throws {
        let key = try arguments.next()
        let range = try bitRange()
        let string = try keys.string(key) ?? StringValue()
        let ends = arguments.all.dropFirst(2).compactMap(\.integer)
        guard ends.count < 2 || ends[0] >= 0 || ends[0] <= ends[1] else { return reply.integer(0) }
        var count = 0
        forEachByte(of: string, in: range(string.count)) { _, byte in
            count += byte.nonzeroBitCount
            return true
        }
        reply.integer(count)
    }

    fileprivate func findBit() throws {
        let key = try arguments.next()
        let bit = try arguments.integer()
        guard bit == 0 || bit == 1 else { throw CommandError("The bit argument must be 1 or 0.") }
        let hasEnd = arguments.count > 1
        let range = try bitRange()
        guard let string = try keys.string(key) else { return reply.integer(-bit) }
        let bits = range(string.count)
        // Without an end, the string counts as followed by zeros.
        var position = bit == 0 && !hasEnd && !bits.isEmpty ? bits.upperBound : -1
        forEachByte(of: string, in: bits, inverted: bit == 0) { index, byte in
            if byte != 0 { position = 8 * index + byte.leadingZeroBitCount }
            return byte == 0
        }
        reply.integer(position)
    }

    fileprivate func combineBits() throws {
        let operation = arguments.option()
        let destination = try arguments.next()
        guard ["AND", "OR", "XOR", "NOT"].contains(operation) else { throw CommandError.syntax }
        guard operation != "NOT" || arguments.count == 1 else {
            throw CommandError("BITOP NOT must be called with a single source key.")
        }
        let sources = try arguments.rest().map { try keys.string($0) ?? StringValue() }
        let isAnd = operation == "AND"
        let isOr = operation == "OR"
        var result = [UInt8](repeating: isAnd || operation == "NOT" ? .max : 0, count: sources.map(\.count).max() ?? 0)
        for source in sources {
            source.whole.withBytes { bytes in
                for (index, byte) in bytes.enumerated() {
                    result[index] = isAnd ? result[index] & byte : isOr ? result[index] | byte : result[index] ^ byte
                }
            }
            if isAnd { for index in source.count..<result.count { result[index] = 0 } }
        }
        if result.isEmpty {
            try keys.remove(destination)
        } else {
            try keys.set(destination, to: Value(ByteString(result)))
        }
        reply.integer(result.count)
    }

    private func bitFieldArgument() throws -> BitField {
        let type = try arguments.next()
        let isSigned = type.first == UInt8(ascii: "i")
        guard isSigned || type.first == UInt8(ascii: "u"), let width = type.part(1..<type.count).integer,
            (1...(isSigned ? 64 : 63)).contains(width)
        else {
            throw CommandError(
                "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
        }
        return BitField(isSigned: isSigned, width: width, offset: try bitOffset(ofWidth: width))
    }

    fileprivate func bitField(mayWrite: Bool) throws {
        let key = try arguments.next()
        var steps: [(field: BitField, operand: Int?, adds: Bool, overflow: BitField.Overflow)] = []
        var overflow = BitField.Overflow.wrap
        while let option = arguments.option() {
            switch option {
            case "GET" where arguments.count >= 2: steps.append((try bitFieldArgument(), nil, false, overflow))
            case "SET" where arguments.count >= 3, "INCRBY" where arguments.count >= 3:
                steps.append((try bitFieldArgument(), try arguments.integer(), option != "SET", overflow))
            case "OVERFLOW":
                let names: [ByteString: BitField.Overflow] = ["WRAP": .wrap, "SAT": .saturate, "FAIL": .fail]
                overflow =
                    try names[arguments.next().uppercased] ?? CommandError("Invalid OVERFLOW type specified").thrown()
            default: throw CommandError.syntax
            }
        }
        let writes = steps.contains { $0.operand != nil }
        guard mayWrite || !writes else { throw CommandError("BITFIELD_RO only supports the GET subcommand") }
        var string = try keys.string(key) ?? StringValue()
        reply.array(steps.count)
        for (field, operand, adds, overflow) in steps {
            let former = field.value(in: string)
            guard let operand else {
                reply.integer(former)
                continue
            }
            let number =
                adds
                ? Int128(former) + Int128(operand)
                : field.isSigned ? Int128(operand) : Int128(UInt(bitPattern: operand))
            let value = field.fitting(number, overflow)
            field.write(value ?? former, to: &string)
            reply.integer(adds || value == nil ? value : former)
        }
        if writes { try keys.update(key, to: string.value) }
    }

    // MARK: - HyperLogLog

    private func estimate(_ key: ByteString) throws -> HyperLogLog? {
        keys.work += 10_000
        return try keys.bytes(key).map(HyperLogLog.init)
    }

    fileprivate func addToEstimate() throws {
        let key = try arguments.next()
        let former = try estimate(key)
        var estimate = former ?? HyperLogLog()
        var isChanged = former == nil
        for element in arguments.rest() where estimate.add(element) { isChanged = true }
        if isChanged { try keys.update(key, to: Value(estimate.string)) }
        reply.flag(isChanged)
    }

    fileprivate func mergedEstimate() throws -> HyperLogLog {
        try arguments.rest().reduce(into: HyperLogLog()) { if let other = try estimate($1) { $0.merge(other) } }
    }

    fileprivate func mergeEstimates() throws {
        try keys.update(arguments.all[1], to: Value(mergedEstimate().string))
        reply.ok()
    }
}
