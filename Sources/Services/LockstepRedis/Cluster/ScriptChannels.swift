import LockstepStore

/// The channels on which scripts have published, from which the node guesses the channels of their next calls.
///
/// A wrong guess changes no reply. The shard then undoes the script, and the request takes another round.
struct ScriptChannels {
    /// The place at which a script has found the name of a channel.
    private enum Source: Equatable {
        /// A word of the command, which is a key or an argument of the script.
        case word(index: Int, isSharded: Bool)
        case constant(Receivers.Channel)
    }

    private static let scriptsMax = 1000
    private static let sourcesPerScriptMax = 8
    /// The longest name that is remembered as a constant.
    private static let constantBytesMax = 256

    /// The latest sources, by the hash of the word that names the script.
    private var sources: [Int: [Source]] = [:]

    /// Returns the likely channels of some calls of scripts; nil if none of those scripts is known to publish.
    func guess(for calls: [[ByteString]]) -> [Receivers.Channel]? {
        let known = calls.compactMap { words in sources[words[1].hashValue].map { (words: words, sources: $0) } }
        if known.isEmpty { return nil }
        return known.flatMap { words, sources in
            sources.compactMap { source in
                switch source {
                case .word(let index, let isSharded):
                    index < words.count ? Receivers.Channel(words[index], isSharded: isSharded) : nil
                case .constant(let channel): channel
                }
            }
        }
    }

    /// Notes that one of some calls of scripts has published on a channel.
    mutating func note(_ channel: Receivers.Channel, of calls: [[ByteString]]) {
        guard let words = calls.first(where: { $0.contains(channel.name) }) ?? calls.first else { return }
        let index = words.firstIndex(of: channel.name)
        guard index != nil || channel.name.count <= Self.constantBytesMax else { return }
        let source = index.map { Source.word(index: $0, isSharded: channel.isSharded) } ?? .constant(channel)
        if sources.count >= Self.scriptsMax { sources = [:] }
        let script = words[1].hashValue
        let others = sources[script, default: []].filter { $0 != source }
        sources[script] = others.suffix(Self.sourcesPerScriptMax - 1) + [source]
    }
}
