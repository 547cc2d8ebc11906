/// Reads the arguments of a command from left to right. A missing argument is a syntax error.
package struct Arguments: Sendable {
    /// The name of the command, and all its arguments.
    package let all: [ByteString]
    package private(set) var index: Int

    package init(_ all: [ByteString], from index: Int = 1) {
        self.all = all
        self.index = index
    }

    /// The number of arguments that are left.
    package var count: Int { all.count - index }

    /// The name of the command in lower case.
    package var commandName: String { all[0].excerpt.lowercased() }

    package var isEmpty: Bool { count == 0 }

    package mutating func next() throws(CommandError) -> ByteString {
        guard !isEmpty else { throw .syntax }
        index += 1
        return all[index - 1]
    }

    /// Returns the next argument in upper case; nil at the end.
    package mutating func option() -> ByteString? {
        guard !isEmpty else { return nil }
        index += 1
        return all[index - 1].uppercased
    }

    /// Takes the next argument if it is this option, in any case.
    package mutating func accept(_ option: ByteString) -> Bool {
        guard !isEmpty, all[index].count == option.count, all[index].uppercased == option else { return false }
        index += 1
        return true
    }

    /// Takes the next argument, and returns true for the first option and false for the second.
    package mutating func choice(_ first: ByteString, _ second: ByteString) throws(CommandError) -> Bool {
        if accept(first) { return true }
        guard accept(second) else { throw .syntax }
        return false
    }

    package mutating func integer(or error: @autoclosure () -> CommandError = .notInteger) throws(CommandError) -> Int {
        guard let number = try next().integer else { throw error() }
        return number
    }

    /// Returns the next integer, and throws `error` for a smaller one and for any other argument.
    package mutating func integer(atLeast least: Int, or error: @autoclosure () -> CommandError) throws(CommandError)
        -> Int
    {
        guard let number = try next().integer, number >= least else { throw error() }
        return number
    }

    /// Returns an integer whose sign can be changed.
    mutating func negatableInteger() throws(CommandError) -> Int {
        let number = try integer()
        guard number > .min else {
            throw CommandError("value is out of range, value must between \(-Int.max) and \(Int.max)")
        }
        return number
    }

    mutating func double(or error: @autoclosure () -> CommandError = .notFloat) throws(CommandError) -> Double {
        guard let number = try next().double else { throw error() }
        return number
    }

    /// Returns the number of a database.
    package mutating func database() throws(CommandError) -> Int {
        let number = try integer()
        guard (0..<Key.databaseCount).contains(number) else { throw CommandError("DB index is out of range") }
        return number
    }

    /// Returns a timeout in seconds as milliseconds; nil for 0, which means for ever.
    mutating func timeout() throws(CommandError) -> Int? {
        let milliseconds = (try double(or: CommandError("timeout is not a float or out of range")) * 1000).rounded(.up)
        guard milliseconds >= 0 else { throw CommandError("timeout is negative") }
        guard let timeout = Int(exactly: milliseconds) else { throw CommandError("timeout is out of range") }
        return timeout == 0 ? nil : timeout
    }

    package mutating func next(_ count: Int) throws(CommandError) -> ArraySlice<ByteString> {
        guard (0...self.count).contains(count) else { throw .syntax }
        index += count
        return all[index - count..<index]
    }

    /// Takes all arguments that are left.
    package mutating func rest() -> ArraySlice<ByteString> {
        defer { index = all.count }
        return all[index...]
    }

    /// Throws if arguments are left.
    package func finish() throws(CommandError) { if !isEmpty { throw .syntax } }
}

extension ArraySlice {
    /// The first and second element, the third and fourth, and so on.
    var pairs: some RandomAccessCollection<(Element, Element)> {
        (0..<count / 2).lazy.map { (self[startIndex + 2 * $0], self[startIndex + 2 * $0 + 1]) }
    }
}

extension Range<Int> {
    /// Creates the indices from `first` through `last` that a collection of `count` elements has. -1 is the last element.
    init(_ first: Int, through last: Int, of count: Int) {
        let start = first < 0 ? Swift.max(first + count, 0) : first
        let end = last < 0 ? last + count : Swift.min(last, count - 1)
        self = start <= end ? start..<end + 1 : 0..<0
    }

    /// Returns the first number that meets a condition, which all later numbers must meet too; the upper bound if there is none.
    func partitionPoint(where isReached: (Int) -> Bool) -> Int {
        var low = lowerBound
        var high = upperBound
        while low < high {
            let middle = (low + high) / 2
            if isReached(middle) { high = middle } else { low = middle + 1 }
        }
        return low
    }
}
