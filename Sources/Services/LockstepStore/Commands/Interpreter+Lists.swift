import LockstepShards

extension Command {
    static let lists = [
        Command("lpush", -3, .grow) { try $0.push(atHead: true) },
        Command("rpush", -3, .grow) { try $0.push(atHead: false) },
        Command("lpushx", -3, .grow) { try $0.push(atHead: true, creates: false) },
        Command("rpushx", -3, .grow) { try $0.push(atHead: false, creates: false) },
        Command("lpop", -2, .write) { try $0.pop(atHead: true) },
        Command("rpop", -2, .write) { try $0.pop(atHead: false) },
        Command("blpop", -3, .write, keys: .beforeTimeout, awaits: .list) { try $0.popOrBlock(atHead: true) },
        Command("brpop", -3, .write, keys: .beforeTimeout, awaits: .list) { try $0.popOrBlock(atHead: false) },
        Command("lmpop", -4, .write, keys: .counted(index: 1)) { try $0.popFromLists(blocks: false) },
        Command("blmpop", -5, .write, keys: .counted(index: 2), awaits: .list) { try $0.popFromLists(blocks: true) },
        Command("lmove", 5, .write, keys: .firstTwo) { try $0.moveElement(namesEnds: true) },
        Command("blmove", 6, .write, keys: .firstTwo, awaits: .list) { try $0.moveElement(namesEnds: true) },
        Command("rpoplpush", 3, .write, keys: .firstTwo) { try $0.moveElement(namesEnds: false) },
        Command("brpoplpush", 4, .write, keys: .firstTwo, awaits: .list) { try $0.moveElement(namesEnds: false) },
        Command("llen", 2) { try $0.reply.integer($0.keys.container($0.arguments.next(), ListValue.self)?.count ?? 0) },
        Command("lindex", 3) { try $0.getElement() },
        Command("lrange", 4) { try $0.getElements() },
        Command("lpos", -3, .searches) { try $0.findElements() },
        Command("lset", 4, .grow) { try $0.setElement() },
        Command("linsert", 5, [.grow, .searches]) { try $0.insertElement() },
        Command("lrem", 4, [.write, .searches]) { try $0.removeElements() },
        Command("ltrim", 4, .write) { try $0.trimList() },
    ]
}

extension Command.Keys {
    static let beforeTimeout = Self.range(first: 1, last: -2)
}

extension ListValue {
    /// Returns the index that a number stands for, where -1 is the last; nil if the list is too short.
    fileprivate func index(for number: Int) -> Int? {
        let index = number < 0 ? number + count : number
        return indices.contains(index) ? index : nil
    }
}

extension Interpreter {
    /// Removes up to `count` elements from one end. Throws, and removes none, if they could not be a reply.
    private func pop(_ count: Int, from list: inout ListValue, atHead: Bool) throws(CommandError) -> [ByteString] {
        let count = min(count, list.count)
        try checkRoom(forPageBytes: list.pageBytes(in: atHead ? 0..<count : list.count - count..<list.count))
        return (0..<count).compactMap { _ in list.pop(atHead: atHead) }
    }

    /// Returns up to `limit` indices of an element, among the `length` elements at one end.
    private func find(_ element: ByteString, in list: ListValue, fromHead: Bool, limit: Int, within length: Int = .max)
        -> [Int]
    {
        var found: [Int] = []
        let count = min(list.count, length)
        list.visit(fromHead ? 0..<count : list.count - count..<list.count, fromHead: fromHead) { index, other in
            guard found.count < limit else { return false }
            if other == element { found.append(index) }
            keys.work += 16
            return true
        }
        return found
    }

    fileprivate func push(atHead: Bool, creates: Bool = true) throws {
        let key = try arguments.next()
        let elements = arguments.rest()
        try keys.change(key, ListValue.self) { list in
            if creates || !list.isEmpty { for element in elements { list.push(element, atHead: atHead) } }
            reply.integer(list.count)
        }
    }

    fileprivate func pop(atHead: Bool) throws {
        guard arguments.count <= 2 else { throw CommandError.arity(of: arguments.commandName) }
        let key = try arguments.next()
        let count = arguments.isEmpty ? nil : try arguments.integer(atLeast: 0, or: .notPositive)
        try keys.change(key, ListValue.self) { list in
            guard let count else { return reply.string(list.pop(atHead: atHead)) }
            if list.isEmpty { reply.nullArray() } else { reply.strings(try pop(count, from: &list, atHead: atHead)) }
        }
    }

    fileprivate func popOrBlock(atHead: Bool) throws {
        let names = try arguments.next(arguments.count - 1)
        let timeout = try arguments.timeout()
        guard let key = try firstPresent(names, ListValue.self) else { return try block(on: names, for: timeout) }
        reply.strings(try [key] + keys.change(key, ListValue.self) { try pop(1, from: &$0, atHead: atHead) })
    }

    /// Runs `LMPOP`, `ZMPOP` or their blocking forms.
    ///
    /// - Parameters:
    ///   - ends: The options that name the first and the last end.
    ///   - pop: Removes up to `count` elements from an end, and writes them as one reply.
    func popFromFirst<Contents: Container>(
        blocks: Bool, ends: (ByteString, ByteString),
        _ pop: (inout Contents, _ count: Int, _ isFirstEnd: Bool) throws -> Void
    ) throws {
        var timeoutArgument = arguments
        if blocks { _ = try arguments.next() }
        let names = try arguments.next(
            arguments.integer(atLeast: 1, or: CommandError("numkeys should be greater than 0")))
        let isFirstEnd = try arguments.choice(ends.0, ends.1)
        let count =
            arguments.accept("COUNT")
            ? try arguments.integer(atLeast: 1, or: CommandError("count should be greater than 0")) : 1
        try arguments.finish()
        let timeout = blocks ? try timeoutArgument.timeout() : nil
        guard let key = try firstPresent(names, Contents.self) else {
            return try blocks ? block(on: names, for: timeout) : reply.nullArray()
        }
        reply.array(2)
        reply.string(key)
        try keys.change(key) { try pop(&$0, count, isFirstEnd) }
    }

    fileprivate func popFromLists(blocks: Bool) throws {
        try popFromFirst(blocks: blocks, ends: ("LEFT", "RIGHT")) { (list: inout ListValue, count, atHead) in
            reply.strings(try pop(count, from: &list, atHead: atHead))
        }
    }

    fileprivate func moveElement(namesEnds: Bool) throws {
        let source = try arguments.next()
        let destination = try arguments.next()
        let fromHead = try namesEnds && arguments.choice("LEFT", "RIGHT")
        let toHead = try !namesEnds || arguments.choice("LEFT", "RIGHT")
        let blocks = !arguments.isEmpty
        let timeout = blocks ? try arguments.timeout() : nil
        guard try firstPresent([source], ListValue.self) != nil else {
            return try blocks && !isNested ? block(on: [source], for: timeout) : reply.null()
        }
        // The push comes first, so that a list of one element that is rotated keeps its key and its deadline.
        let element = try keys.container(source, ListValue.self).flatMap { fromHead ? $0.first : $0.last } ?? ""
        try keys.change(destination, ListValue.self) { $0.push(element, atHead: toHead) }
        try keys.change(source, ListValue.self) { $0.pop(atHead: fromHead) }
        reply.string(element)
    }

    fileprivate func getElement() throws {
        guard let list = try keys.container(arguments.next(), ListValue.self) else { return reply.null() }
        reply.string(list.index(for: try arguments.integer()).map { list[$0] })
    }

    fileprivate func getElements() throws {
        let key = try arguments.next()
        let first = try arguments.integer()
        let last = try arguments.integer()
        let list = try keys.container(key) ?? ListValue()
        let range = Range(first, through: last, of: list.count)
        reply.array(range.count)
        list.visit(range) { _, element in
            reply.string(element)
            return !reply.isTruncated
        }
    }

    fileprivate func findElements() throws {
        let key = try arguments.next()
        let element = try arguments.next()
        var rank = 1
        var count: Int?
        var length = 0
        while let option = arguments.option() {
            switch option {
            case "RANK": rank = try arguments.negatableInteger()
            case "COUNT": count = try arguments.integer(atLeast: 0, or: CommandError("COUNT can't be negative"))
            case "MAXLEN": length = try arguments.integer(atLeast: 0, or: CommandError("MAXLEN can't be negative"))
            default: throw CommandError.syntax
            }
            guard rank != 0 else {
                throw CommandError(
                    "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
                )
            }
        }
        let list = try keys.container(key) ?? ListValue()
        let skipped = min(abs(rank) - 1, list.count)
        let limit = count == 0 ? .max : skipped + min(count ?? 1, list.count)
        let found = find(element, in: list, fromHead: rank > 0, limit: limit, within: length == 0 ? .max : length)
        if count == nil {
            reply.integer(found.dropFirst(skipped).first)
        } else {
            reply.integers(Array(found.dropFirst(skipped)))
        }
    }

    fileprivate func setElement() throws {
        try keys.change(arguments.next(), ListValue.self) { list in
            guard !list.isEmpty else { throw CommandError.noSuchKey }
            guard let index = list.index(for: try arguments.integer()) else { throw CommandError("index out of range") }
            let element = try arguments.next()
            list.rewrite(index..<index + 1) { elements, part in
                element.count - exchange(&elements[part.lowerBound], with: element).count
            }
        }
        keys.ensureEvent(of: arguments.all[1])
        reply.ok()
    }

    fileprivate func insertElement() throws {
        let key = try arguments.next()
        let isBefore = try arguments.choice("BEFORE", "AFTER")
        let pivot = try arguments.next()
        let element = try arguments.next()
        try keys.change(key, ListValue.self) { list in
            guard let index = find(pivot, in: list, fromHead: true, limit: 1).first else {
                return reply.integer(list.isEmpty ? 0 : -1)
            }
            list.rewrite(index..<index + 1) { elements, part in
                elements.insert(element, at: isBefore ? part.lowerBound : part.upperBound)
                return element.count
            }
            reply.integer(list.count)
        }
    }

    fileprivate func removeElements() throws {
        let key = try arguments.next()
        let count = try arguments.negatableInteger()
        let element = try arguments.next()
        try keys.change(key, ListValue.self) { list in
            let found = find(element, in: list, fromHead: count >= 0, limit: count == 0 ? .max : abs(count))
            if let first = found.min(), let last = found.max() {
                list.rewrite(first..<last + 1) { elements, part in
                    let kept = Array(elements[part]).filter { $0 != element }
                    guard kept.count < part.count else { return nil }
                    elements.replaceSubrange(part, with: kept)
                    return (kept.count - part.count) * element.count
                }
            }
            reply.integer(found.count)
        }
    }

    fileprivate func trimList() throws {
        let key = try arguments.next()
        let first = try arguments.integer()
        let last = try arguments.integer()
        try keys.change(key, ListValue.self) { list in
            let kept = Range(first, through: last, of: list.count)
            list.drop(list.count - kept.upperBound, atHead: false)
            list.drop(kept.lowerBound, atHead: true)
        }
        keys.ensureEvent(of: key)
        reply.ok()
    }
}
