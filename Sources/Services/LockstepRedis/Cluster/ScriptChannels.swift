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

        func channel(in words: [ByteString]) -> Receivers.Channel? {
            switch self {
            case .word(let index, let isSharded):
                index < words.count ? Receivers.Channel(words[index], isSharded: isSharded) : nil
            case .constant(let channel): channel
            }
        }
    }

    private static let scriptsMax = 1000
    private static let sourcesPerScriptMax = 8
    /// The longest name that is remembered as a constant.
    private static let constantBytesMax = 256

    /// The latest sources, by the hash of the word that names the script.
    private var sources: [Int: [Source]] = [:]

    /// Returns the likely channels of some calls of scripts; nil if none of those scripts is known to publish.
    func guess(for calls: [[ByteString]]) -> Set<Receivers.Channel>? {
        var channels: Set<Receivers.Channel>?
        for words in calls {
            guard let known = sources[words[1].hashValue] else { continue }
            channels = (channels.take() ?? []).union(known.compactMap { $0.channel(in: words) })
        }
        return channels
    }

    /// Notes that some calls of scripts have published on some channels.
    mutating func note(_ channels: [Receivers.Channel], of calls: [[ByteString]]) {
        if sources.count >= Self.scriptsMax { sources = [:] }
        for channel in channels.prefix(Self.sourcesPerScriptMax) {
            guard let words = calls.first(where: { $0.contains(channel.name) }) ?? calls.first else { return }
            let index = words.firstIndex(of: channel.name)
            guard index != nil || channel.name.count <= Self.constantBytesMax else { continue }
            let source = index.map { Source.word(index: $0, isSharded: channel.isSharded) } ?? .constant(channel)
            let script = words[1].hashValue
            let others = sources[script, default: []].filter { $0 != source }
            sources[script] = others.suffix(Self.sourcesPerScriptMax - 1) + [source]
        }
    }
}
