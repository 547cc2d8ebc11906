/// The options of `SORT`.
struct SortOptions {
    /// The pattern of `BY`.
    var weights: ByteString?
    /// The key of `STORE`.
    var destination: ByteString?
    /// The patterns of `GET`.
    var projections: [ByteString] = []
    var offset = 0
    var count = -1
    var isDescending = false
    var isAlphabetical = false

    init(_ words: [ByteString], mayStore: Bool) throws(CommandError) {
        var arguments = Arguments(words, from: 2)
        while let option = arguments.option() {
            switch option {
            case "ASC", "DESC": isDescending = option == "DESC"
            case "ALPHA": isAlphabetical = true
            case "LIMIT" where arguments.count >= 2:
                offset = try arguments.integer()
                count = try arguments.integer()
            case "BY": weights = try arguments.next()
            case "GET": projections.append(try arguments.next())
            case "STORE" where mayStore: destination = try arguments.next()
            default: throw .syntax
            }
        }
    }

    /// Returns the source and the destination of a command.
    @Sendable static func keys(in words: [ByteString]) -> [ByteString] {
        // A malformed command gets its error when it runs.
        [words[1], (try? SortOptions(words, mayStore: true))?.destination].compactMap(\.self)
    }
}

extension Interpreter {
    func sort(mayStore: Bool) throws {
        let options = try SortOptions(arguments.all, mayStore: mayStore)
        let value = try keys.entry(arguments.next())?.value
        try checkRoom(forPageBytes: value?.pageBytes ?? 0)
        var elements: [ByteString] =
            switch value {
            case nil: []
            case .list(let list): Array(list)
            case .set(let set): set.contents.members
            case .sortedSet(let set): set.contents.elements.map(\.member)
            default: throw CommandError.wrongType
            }
        if options.weights?.contains(UInt8(ascii: "*")) ?? true {
            elements = try sorted(elements, options)
        } else if value?.kind == .set, options.destination != nil || isNested {
            elements.sort()
        }
        if options.isDescending { elements.reverse() }
        let chosen = elements.dropFirst(max(0, options.offset)).prefix(options.count < 0 ? .max : options.count)
        let projections = options.projections.isEmpty ? ["#"] : options.projections
        // Each `GET` multiplies the lookups, and the shard runs nothing else meanwhile.
        let lookupsMax = max(chosen.count, 10_000_000)
        guard chosen.count * projections.count <= lookupsMax else {
            throw CommandError.replyTooLongToRun
        }
        let results = try lookUp(projections, for: chosen)
        if let destination = options.destination {
            try keys.replace(destination, by: ListValue(results.map { $0 ?? "" }))
            return reply.integer(results.count)
        }
        reply.array(results.count)
        for result in results { reply.string(result) }
    }

    private func sorted(_ elements: [ByteString], _ options: SortOptions) throws -> [ByteString] {
        let weights = try lookUp([options.weights ?? "#"], for: elements[...])
        if options.isAlphabetical {
            let weighted = zip(weights, elements).map { ($0 == nil ? 0 : 1, $0 ?? "", $1) }
            return weighted.sorted(by: <).map(\.2)
        }
        let scores = try weights.map { weight in
            guard let weight else { return 0.0 }
            return try weight.double ?? CommandError("One or more scores can't be converted into double").thrown()
        }
        return zip(scores, elements).sorted(by: <).map(\.1)
    }

    /// Returns the values of each pattern for the first element, then those for the second, and so on.
    private func lookUp(_ patterns: [ByteString], for elements: ArraySlice<ByteString>) throws -> [ByteString?] {
        var byteCount = 0
        defer { keys.work += 50 * patterns.count * elements.count + byteCount / 8 }
        return try elements.flatMap { element in
            try patterns.map { pattern in
                let value = try lookUp(pattern, for: element)
                byteCount += value?.count ?? 0
                guard byteCount <= Reply.bytesMax else {
                    throw CommandError.limit("SORT can use values of at most \(Reply.bytesMax >> 20) MiB together.")
                }
                return value
            }
        }
    }

    /// Returns the value that a pattern names for an element: `#` is the element, `a_*` is a string, and `a_*->b` is a field.
    private func lookUp(_ pattern: ByteString, for element: ByteString) throws -> ByteString? {
        guard pattern != "#" else { return element }
        let bytes = pattern.bytes
        guard let star = bytes.firstIndex(of: UInt8(ascii: "*")) else { return nil }
        let arrow = bytes[star...].firstRange(of: "->".utf8).flatMap { $0.upperBound < bytes.count ? $0 : nil }
        let key = ByteString(
            Array(bytes[..<star]) + element.bytes + bytes[star + 1..<(arrow?.lowerBound ?? bytes.count)])
        try checkLocal(key)
        guard let value = try keys.entry(key)?.value else { return nil }
        guard let arrow else { return StringValue(value)?.whole }
        return HashValue(value)?[pattern.part(arrow.upperBound..<bytes.count)]
    }
}
