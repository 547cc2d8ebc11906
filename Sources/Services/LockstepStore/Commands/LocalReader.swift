import LockstepShards

/// Runs reading commands on the thread of their clients, with entries from this node's replicas.
///
/// The pollers wait only for the lookups. An entry is a value, so the commands run while the replicas go on.
package final class LocalReader {
    /// The most keys of one read. The pollers wait for less than a millisecond then.
    private static let keysMax = 1024
    /// The ``Keyspace/work`` after which the further commands are left to the next read.
    private static let usualWork = 1 << 16
    /// The size of the longest value that is copied while its poller waits.
    private static let shortBytesMax = 4096

    private let shards = ShardReader(StoreShard.entry)
    private let interpreter: Interpreter
    /// A group that has the time of the cluster, which corrects a wrong clock of this host.
    private var anyGroup: Group<StoreShard>?
    /// For each command of a read, the end of its entries.
    @exclusivity(unchecked) private var ends: [Int] = []
    /// The shard of each slot; empty if shard 0 has all slots.
    @exclusivity(unchecked) package var owners: [Int16] = []

    package init(statistics: ReplicaStatistics = ReplicaStatistics()) throws {
        interpreter = try Interpreter(statistics: statistics)
        interpreter.keys.isQuery = true
        interpreter.keys.fetched = FetchedEntries()
    }

    package func add(_ shard: CommandRunner.Shard, at index: Int) {
        shards.add(shard.handle, at: index)
        anyGroup = shard.handle.group
    }

    /// Returns the shard that is believed to have a key.
    package func owner(of position: KeyPosition) -> Int { owners.isEmpty ? 0 : Int(owners[position.slot]) }

    /// Answers a `GET` of a short string or of an absent key, which takes half as long without the interpreter. Returns false for any
    /// other `GET`. The caller must call ``finish()`` after a few of them.
    package func get(_ key: Key, to reply: inout Reply) -> Bool {
        guard let stored = entry(of: key) else { return false }
        guard let entry = stored else {
            reply.null()
            interpreter.response.misses = (interpreter.response.misses ?? 0) + 1
            return true
        }
        guard case .string(let bytes) = entry.value, bytes.count <= Self.shortBytesMax,
            entry.deadline == Entry.noDeadline || entry.deadline > time.milliseconds
        else { return false }
        bytes.withBytes { reply.string(bytes: $0) }
        interpreter.response.hits = (interpreter.response.hits ?? 0) + 1
        return true
    }

    /// Returns a response with the hits, the misses and the failures since the last call.
    package func takeFigures() -> Response { exchange(&interpreter.response, with: Response()) }

    package var hasFailures: Bool { interpreter.response.failures != nil }

    /// Lets the pollers go on.
    package func finish() { shards.finish() }

    /// Answers the first of some commands, all of which must be ``Command/isPlainRead``, and returns their number.
    ///
    /// - Parameters:
    ///   - bytesMax: The size of the longest reply for which the node has memory.
    ///   - canWait: True if a command with a longer reply stays unanswered, and false if it gets an error.
    package func answer(
        _ commands: [(command: Command, words: [ByteString])], in database: Int, to reply: inout Reply,
        bytesMax: Int? = nil, canWait: Bool = false
    ) -> Int {
        interpreter.readBytesMax = bytesMax
        interpreter.response.hasLackedMemory = nil
        let keys = interpreter.keys
        guard let fetched = keys.fetched else { return 0 }
        defer {
            fetched.entries.removeAll(keepingCapacity: true)
            ends.removeAll(keepingCapacity: true)
        }
        for (command, words) in commands {
            guard command.allKeys(in: words, satisfy: { fetch(Key($0, in: database), into: fetched) }) else {
                break
            }
            ends.append(fetched.entries.count)
        }
        keys.time = time
        finish()
        keys.work = 0
        interpreter.random = UpdateContext.Random(seed: Reading(at: keys.time).seed)
        swap(&reply, &interpreter.reply)
        defer {
            swap(&reply, &interpreter.reply)
            interpreter.arguments = Arguments([])
        }
        for index in ends.indices {
            fetched.show((index == 0 ? 0 : ends[index - 1])..<ends[index])
            let start = interpreter.reply.bytes.count
            // The only error says that the command has to run as an update, because its key has expired.
            guard keys.work < Self.usualWork,
                (try? interpreter.run(commands[index].command, commands[index].words)) != nil
            else { return index }
            guard hasLackedMemory, canWait else { continue }
            interpreter.reply.truncate(to: start)
            _ = interpreter.response.failures?.popLast()
            return index
        }
        return ends.count
    }

    /// True if the last ``answer(_:in:to:bytesMax:canWait:)`` has met a reply that was too long.
    package var hasLackedMemory: Bool { interpreter.response.hasLackedMemory == true }

    private var time: Timestamp { max(shards.time, anyGroup?.presentTime ?? .present) }

    /// Returns nil if the key cannot be read here now, and a nil entry if the key is absent.
    private func entry(of key: Key) -> Entry?? {
        let position = owners.isEmpty ? nil : key.keyPosition
        return shards.value(of: key, at: position ?? key.keyPosition, inShard: position.map(owner(of:)) ?? 0).flatMap {
            $0
        }
    }

    private func fetch(_ key: Key, into fetched: FetchedEntries) -> Bool {
        guard fetched.entries.count < Self.keysMax, let entry = entry(of: key) else { return false }
        fetched.entries.append((key.name, entry))
        return true
    }
}

/// The entries that a ``LocalReader`` has looked up.
final class FetchedEntries {
    @exclusivity(unchecked) fileprivate var entries: [(key: ByteString, entry: Entry?)] = []
    /// The entries of the running command.
    @exclusivity(unchecked) private var shown = 0..<0
    /// The index of the last entry that was found. Most commands use their keys in order.
    @exclusivity(unchecked) private var cursor = 0

    fileprivate func show(_ indices: Range<Int>) {
        shown = indices
        cursor = indices.lowerBound
    }

    /// Returns the entry of a key. Throws for a key that the running command has not declared.
    func entry(_ key: ByteString) throws -> Entry? {
        for _ in shown {
            if entries[cursor].key == key { return entries[cursor].entry }
            cursor = cursor + 1 < shown.upperBound ? cursor + 1 : shown.lowerBound
        }
        throw Keyspace.NeedsUpdate()
    }
}
