/// The way in which a command of several keys runs as commands of one key each.
enum Spread: Int, Codable, Sendable {
    /// The reply is the sum of the replies, as for `DEL`.
    case sum
    /// The reply has the elements of all replies, as for `MGET`.
    case elements
    /// All replies are the same, as for `MSET`.
    case same
    /// Only the first key that has an element gives it up, as for `BLPOP`.
    case firstPop
    /// The keys are set only if none of them exists, as for `MSETNX`.
    case allAbsent
    case listMove
    case setMove
    /// The reply has the streams that have entries.
    case streams

    /// A command of one key, with that key.
    typealias Piece = (key: ByteString, words: [ByteString])

    /// The most bytes of the options that each piece repeats, with one more byte for each word.
    private static let repeatedBytesMax = 1024

    /// True if each piece runs whatever the other pieces find, so that further commands of a transaction may use the same slots.
    var isUnconditional: Bool { self == .sum || self == .elements || self == .same }

    /// Returns the pieces of a command; nil if the command needs its values in one place, or is malformed.
    static func of(_ command: Command, _ words: [ByteString]) -> (spread: Spread, pieces: [Piece])? {
        let keys = command.keys(in: words)
        let name = words[0]
        func isShort(_ options: ArraySlice<ByteString>) -> Bool {
            options.reduce(0) { $0 + $1.count + 1 } <= repeatedBytesMax
        }
        switch command.name {
        case "del", "unlink", "exists", "touch": return (.sum, keys.map { ($0, [name, $0]) })
        case "mget": return (.elements, keys.map { ($0, [name, $0]) })
        case "mset" where !words.count.isMultiple(of: 2):
            return (.same, words[1...].pairs.map { ($0, [name, $0, $1]) })
        case "msetnx" where !words.count.isMultiple(of: 2):
            let checks: [Piece] = keys.map { ($0, ["exists", $0]) }
            return (.allAbsent, checks + words[1...].pairs.map { ($0, ["set", $0, $1]) })
        case "blpop", "brpop", "bzpopmin", "bzpopmax":
            guard isShort(words.suffix(1)) else { return nil }
            return (.firstPop, keys.map { ($0, [name, $0, words[words.count - 1]]) })
        case "lmpop", "blmpop", "zmpop", "bzmpop":
            guard case .counted(let index, _) = command.keys, words[index].integer == keys.count else { return nil }
            let before: [ByteString] = words[..<index] + ["1"]
            let options = words[(index + 1 + keys.count)...]
            guard options.count <= 3, isShort(before + options) else { return nil }
            return (.firstPop, keys.map { ($0, before + [$0] + options) })
        case "lmove", "blmove", "rpoplpush", "brpoplpush":
            // A rotation finds the element, and a push finds a wrong type. The decision replaces both.
            let rotation: [ByteString] = [name, keys[0], keys[0]] + words[3...]
            return (.listMove, [(keys[0], rotation), (keys[1], ["rpush", keys[1], ""])])
        case "smove":
            let removal: [Piece] = [(keys[0], ["scard", keys[0]]), (keys[0], ["srem", keys[0], words[3]])]
            return (.setMove, removal + [(keys[1], ["sadd", keys[1], words[3]])])
        case "xread", "xreadgroup":
            let options = Array(words.dropLast(2 * keys.count))
            guard options.count <= 10, isShort(options[...]) else { return nil }
            return (.streams, zip(keys, words.suffix(keys.count)).map { ($0, options + [$0, $1]) })
        default: return nil
        }
    }
}
