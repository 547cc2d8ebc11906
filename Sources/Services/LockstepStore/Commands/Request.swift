@_spi(Services) import LockstepShards

/// Consecutive commands of one client, which a shard runs in their order. They may include whole transactions that watch no key.
@Wire
package struct Request: Codable, Sendable {
    package var commands: CommandList
    package var database: Int
    package var usesRESP3: Bool
    /// Nil unless the commands are a transaction; then the keys that the client has watched.
    package var watched: [WatchedKey]?
    /// True if the command has blocked before. A key of the wrong type is then no error, but lets the command block again.
    package var hasBlocked: Bool?
    /// The slot at which a command that takes samples begins or continues.
    package var slot: Int?
    /// The sources of scripts that the shard takes into its cache first.
    package var scripts: [ByteString]?
    /// The receiver of the messages that the commands publish.
    package var publisher: Publisher?
    /// The numbers that `PUBLISH` returns to a script. It returns 0 if this is nil, as in an import.
    package var receivers: Receivers?
    /// The number of times that the shards have sent the request back although it has named its keys.
    package var conflicts: Int?
    /// The most bytes of a read's reply for which the client's node has memory; nil for ``Reply/bytesMax``.
    package var readBytesMax: Int?
    /// The most bytes that the request may copy between shards; nil for the usual limit.
    package var loanBytesMax: Int?
    /// True if growth is refused because of a disk, and not because of the memory limit.
    var lacksDisk: Bool?
    /// The rights that bind the scripts of the request; nil for all rights. The node checks the other commands.
    package var rights: Rights?
    /// The token of the ``Import`` that has sent the request.
    var importer: UInt64?

    package init(_ commands: [[ByteString]], database: Int = 0, usesRESP3: Bool = false) {
        self.commands = CommandList(commands)
        self.database = database
        self.usesRESP3 = usesRESP3
    }

    package init(endingWatchesOf keys: [ByteString], in database: Int) {
        self.init([["lockstep.unwatch"] + keys], database: database)
    }

    /// The words of the request's only command, if that command holds all slots; otherwise nil.
    package var commandForAllSlots: [ByteString]? {
        var table = Interpreter.table
        var rest = commands.makeIterator()
        guard watched == nil, let words = rest.next(), rest.next() == nil else { return nil }
        // A malformed command gets its error when it runs.
        return (try? table.command(of: words))?.holdsAllSlots == true ? words : nil
    }

    /// Sets ``readBytesMax``. A limit without an effect is left out, because the log would keep it.
    package mutating func limitReads(to bytes: Int?) { readBytesMax = bytes.flatMap { $0 < Reply.bytesMax ? $0 : nil } }

    /// Returns the errors of all commands if each of them would let the data grow, so that the request need not reach the log.
    package func refusedResponse(lackingDisk: Bool) -> Response? {
        guard watched == nil else { return nil }
        var table = Interpreter.table
        var reply = Reply()
        var response = Response()
        for name in commands.names {
            guard let command = table.command(named: name), command.flags.contains(.grow) else { return nil }
            response.failures = (response.failures.take() ?? []) + [.init(command: command.name, code: "OOM")]
            reply.error(lackingDisk ? .diskNearlyFull : .outOfMemory)
            response.count += 1
        }
        response.replies = reply.bytes
        return response
    }

    /// The reply to a command that would let the data grow while growth is refused.
    var growthError: CommandError { lacksDisk == true ? .diskNearlyFull : .outOfMemory }

    /// Returns the request for the update that refuses growth. The values of the refused commands are left out, because the log would keep them.
    func withoutGrowth(after refusal: LockstepError) -> Request {
        var table = Interpreter.table
        var request = self
        request.lacksDisk = refusal.isDiskNearlyFull ? true : nil
        request.commands = CommandList(
            commands.map { words in
                // A malformed command gets its own error.
                guard let command = try? table.command(of: words), command.flags.contains(.grow),
                    let key = command.keys(in: words).first
                else { return words }
                return ["set", key, ""]
            })
        return request
    }
}

/// The way of a client's messages from a shard to the subscribers. The shard itself calls the receiver, so the messages keep the order
/// of the shard's updates, and arrive even if the client's node dies.
@Wire
package struct Publisher: Codable, Sendable {
    /// The messages of one request.
    @Wire
    package struct Delivery: Codable, Sendable {
        package let ticket: UInt64
        package let messages: [Notice]
    }

    /// The ticket of keyspace notifications, for which no client waits.
    package static let noTicket: UInt64 = 0

    let receiver: Callback<Delivery>
    /// The number by which the client's node recognizes the delivery.
    package let ticket: UInt64

    package init(_ receiver: Callback<Delivery>, ticket: UInt64) {
        self.receiver = receiver
        self.ticket = ticket
    }
}

/// A key with the version that it had at `WATCH`.
@Wire
package struct WatchedKey: Codable, Sendable {
    package let key: Key
    let version: Int64
    /// True if the shard keeps a mark for this watch, which ``Request/init(endingWatchesOf:in:)`` removes.
    package var isMarked: Bool?
}

/// A shard's answer to a ``Request``.
@Wire
package struct Response: Codable, Sendable {
    /// The reason why a command has not run.
    @Wire
    package enum Stop: Codable, Sendable, Error {
        /// A key of the command is in another shard, or is lent.
        case elsewhere
        /// The command was sent as a query, and has to change something.
        case needsUpdate
        /// The shard lacks these scripts, which shard 0 may have.
        case needsScripts([ByteString])
        /// The command waits for its keys, for some milliseconds or for ever. It is then repeated with these arguments.
        case blocked(arguments: [ByteString], timeout: Int?)
        /// The scripts publish on these channels, which ``Request/receivers`` lacks. The whole request is undone.
        case needsReceivers([Receivers.Channel])
    }

    /// A `PUBLISH` of a pipeline, whose reply the node replaces by the number of receivers.
    @Wire
    package struct Publication: Codable, Sendable {
        package let reply: Range<Int>
        package let channel: ByteString
        package let isSharded: Bool
    }

    /// A command that has got an error, with the first word of that error.
    @Wire
    package struct Failure: Codable, Sendable {
        package let command: String
        package let code: String
    }

    /// True if a read has got an error because of ``Request/readBytesMax``.
    package var hasLackedMemory: Bool?
    /// The replies in the Redis protocol.
    package var replies: [UInt8] = []
    /// The number of commands that have run, where a request with ``Request/watched`` counts as one. It may be too low without a ``stop``, if the commands have taken long, or
    /// if a query has met a pending write.
    package var count = 0
    package var stop: Stop?
    /// The end of each reply of a transaction; nil if a watched key has changed, or the transaction was refused.
    package var ends: [Int]?
    /// The keys of `WATCH`.
    package var watched: [WatchedKey]?
    /// The slot at which a command that takes samples continues; nil after the last slot.
    package var nextSlot: Int?
    /// The notices that the node has to pass to all nodes.
    package var notices: [Notice]?
    /// True if the shard has sent messages to the request's publisher.
    package var hasPublished: Bool?
    /// The lookups of reading commands that have found a key, and those that have not.
    package var hits: Int?
    package var misses: Int?
    package var failures: [Failure]?
    /// The last command that a script was not allowed to run.
    package var denial: Rights.Denial?
    /// The milliseconds after which a key of a blocked command expires.
    package var expiresIn: Int?
    package var publications: [Publication]?
    /// The sources of the scripts that the commands have taught a shard other than shard 0.
    package var scripts: [ByteString]?
}

/// An event in a shard that concerns the clients of all nodes.
@Wire
package enum Notice: Codable, Sendable {
    /// A key for which clients wait has changed. `kind` is nil if the key is absent now.
    case changed(Key, kind: ValueKind?, count: Int)
    /// A client or a script has published a message.
    case message(ByteString, channel: ByteString, isSharded: Bool)

    package var isMessage: Bool { if case .message = self { true } else { false } }
}
