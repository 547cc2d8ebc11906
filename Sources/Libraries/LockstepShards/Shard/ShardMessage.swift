import DequeModule

/// A call that could not run where and when it arrived, usually because its keys are in several shards.
///
/// The transaction visits the slots of its keys in ascending order, and borrows their entries. It runs in the first
/// shard in which all remaining slots are free.
@Wire
struct CrossShardTransaction: Codable, Sendable {
    /// The receiver of the outcome.
    @Wire
    enum Caller: Codable, Sendable {
        /// A timer, or the outcome of a call on its way to a handler. An error is only logged.
        case timer
        /// A task, which asks the shard that has accepted its call for the outcome.
        case ticket(shard: Int, number: Int64)
        case group(ReturnAddress)
    }

    let call: EncodedCall
    let caller: Caller
    /// The digests of the keys that are not borrowed yet, in ascending order.
    var keys: [UInt64]
    var borrowed: [Loan] = []
    /// The total size of the borrowed entries.
    var borrowedBytes: Unhashed<Int> = Unhashed(0)
    /// The client and the member that have made the call; nil for a timer or a handler.
    var context: Unhashed<CallerContext>?
    /// The caller's tracing baggage; nil if the call has none.
    var baggage: [UInt8]?
    /// The shard in which the transaction must run; nil for any shard.
    var home: Int?
    /// Nil unless the transaction leaves the entries in their slots.
    var split: Unhashed<SplitProgress>?
}

/// The entries of some keys in one slot.
@Wire
struct Loan: Codable, Sendable {
    let keys: [UInt64]
    var entries: Unhashed<[MapEntries]>
    /// The changes that the transaction has published for these keys.
    var changes: [KeptChange]?

    var slot: Int { Slot.of(digest: keys[0]) }
}

/// The reasons why the calls for a slot wait, and these calls.
@Wire
struct SlotHold: Codable, Sendable {
    /// True while a transaction has borrowed entries of the slot, or has locked the slot for its ``part``.
    var isLent = false
    var part: Unhashed<PreparedPart>?
    /// True from the first part of the slot's move until the last part. Also true in the source during a ``SlotCheck``.
    var isArriving = false
    /// The loan that has come back while the slot was arriving.
    var returned: Loan?
    var queue: Deque<CrossShardTransaction> = []
}

/// The map's order to a shard to give some of its slots to another shard.
@Wire
struct MoveOrder: Codable, Sendable {
    let number: Int
    let from: Int
    let to: Int
    /// The slots to move. In the source's copy of the order, only the slots that the source has not given up yet.
    var slots: [Range<Int>]
    /// The microseconds that the source waits before it gives up further slots, so that calls find the pollers free.
    let pause: Int
    /// The slots that the source gives up next, by the last ``PartReceipt``.
    var nextSlots: Range<Int>?
    /// The piece that the source sends next, by the same receipt.
    var nextPiece: LargeEntry.Offset?
    /// The check of ``nextSlots``, by the same receipt.
    var check: SlotCheck?
}

/// A shard's answer to the question whether the entries of some slots can move.
struct MoveCheck: Codable, Sendable {
    struct Request: Codable, Sendable {
        /// A random number of the resize, so that it never gets the result of an earlier check.
        let attempt: UInt64
        let slots: Range<Int>
        /// The memory that the move of one entry may take.
        let spareBytes: Int
        /// The incarnations that may run the user's decoders for these slots; nil for any member.
        var checkers: [UInt64]?
    }

    /// An entry that cannot travel between shards.
    struct Obstacle: Codable, Sendable, CustomStringConvertible {
        let map: String
        let key: String
        let reason: String

        var description: String { "The key \"\(key)\" of \"\(map)\" cannot move. \(reason)" }
    }

    /// The memory that all members must have for the move of an entry.
    struct MemoryNeed: Codable, Sendable, Comparable {
        let map: String
        let key: String
        let memoryBytes: Int

        static func < (one: Self, other: Self) -> Bool {
            (one.memoryBytes, one.key, one.map) < (other.memoryBytes, other.key, other.map)
        }
    }

    /// The slots that are left for the next question.
    var unchecked: Range<Int>
    var obstacle: Obstacle?
    var largest: MemoryNeed?
    /// The incarnation of the member whose check goes on in the background.
    var checker: UInt64?
    /// True if the member has checked nothing, because it is not among the request's checkers.
    var isDeclined: Bool?
}

/// A piece of a move. An empty part only asks whether the target answers.
@Wire
struct MovePart: Codable, Sendable {
    var slots = 0..<0
    /// The loans and the waiting calls that move with the slots; nil unless this is the first part of the slots.
    var holds: [Int: SlotHold]?
    var entries: [MapEntries] = []
    var isLast = false
    /// The offset of the bytes in the last element of ``entries``; nil unless they are a piece of a ``LargeEntry``.
    var pieceStart: Int?
    /// The receipt that the target sends back.
    var receipt = PartReceipt(entryCounts: [:], isLast: false)
    /// The source's ``KeyChangeLog/Counters/forgotten``.
    var forgottenChange: UInt64?
    /// The clients whose ends the source has heard of; nil unless this is the first part of the slots.
    var endedClients: EndedClients?
}

/// The extent of a part, and of the part after it.
///
/// The extent depends on the number and the size of the entries, in which two releases may differ. Only the part of one replica is sent,
/// so all replicas of the source, and each later replay, follow the receipt that comes back with that part.
@Wire
struct PartReceipt: Codable, Sendable {
    /// The number of entries in the part, by the name of their map. They are the first entries of the part's slots.
    var entryCounts: [String: Int]
    let isLast: Bool
    var nextSlots: Range<Int>?
    /// Nil unless the part is a piece, and not the last piece.
    var nextPiece: LargeEntry.Offset?
    /// Nil unless the receipt has ``nextSlots``.
    var check: SlotCheck?
    /// The microseconds until the next part, in place of the usual pause.
    var pause: Int?
}

/// A message to a shard, from another shard or from the map. The outbox delivers the messages of one sender once, and in order.
@Wire
struct ShardMessage: Codable, Sendable {
    /// The number that stands for the map among the senders.
    static let map = -1

    @Wire
    enum Content: Codable, Sendable {
        case visit(CrossShardTransaction)
        case back(Loan)
        /// The outcome of a ticket, with a loan that takes the same way.
        case outcome(ticket: Int64, EncodedOutcome, Loan?)
        case prepare(PrepareRequest)
        /// Answers a `prepare` for a number of slots, with their reports if they are locked now.
        case prepared(ticket: Int64, slots: Int, SlotBytes)
        /// Unlocks some slots, which run their parts or the given replacements.
        case commit(slots: [Int], SlotBytes)
        case part(MovePart)
        /// Confirms a part.
        case received(PartReceipt)
        /// Asks a shard to compare its count of the messages to the sender with the sender's count, and to answer.
        case ping(survey: Int, received: Int)
        case pong(survey: Int)
        /// Begins an epoch, in which the shard owns its slots of this layout.
        /// `time` is that of the epoch's beginning in the map.
        case begin(SlotLayout, time: Timestamp)
        case move(MoveOrder)
        case survey(Int)
        case halt(reason: String)
        /// Asks for a `release` of the sender's call `follower`, once a call of the receiver has run.
        case follow(call: UInt64, follower: UInt64)
        /// Ends one wait of a call of the receiver.
        case release(call: UInt64)
        /// Cancels an external effect in the receiver's outbox.
        case withdraw(effect: EffectID)
        /// Names all clients that have ended so far, by their numbers in the ``ClientRoster``.
        case formerClients([Range<UInt64>])
        case clientEnded(SessionKey)
    }

    let from: Int
    /// The number of times that the map has assigned all slots: once at the start, and once for each repair.
    let epoch: Int
    /// The number of the message among those of this sender, receiver and epoch, from 1.
    let sequence: Int
    let content: Content
    /// The level that the receiver's group needs to understand the content; nil for any level.
    var level: Int?

    /// The lent and the moved entries that travel in the message.
    var entries: [MapEntries] {
        let borrowed = transactions.flatMap(\.borrowed).flatMap(\.entries.value)
        switch content {
        case .back(let loan), .outcome(_, _, let loan?): return loan.entries.value
        case .part(let part): return part.entries + borrowed
        default: return borrowed
        }
    }

    /// The calls of the actor that travel in the message.
    var transactions: [CrossShardTransaction] {
        switch content {
        case .visit(let transaction): [transaction]
        case .part(let part): (part.holds ?? [:]).values.flatMap(\.queue)
        default: []
        }
    }
}

/// A shard's answer to a survey.
struct ShardReport: Codable, Sendable {
    /// Entries that have not survived a move or a loan.
    enum Damage: Codable, Sendable {
        case undecodable(map: String)
        case leftBehind(count: Int)
        case conflicting(map: String)
    }

    let shard: Int
    let survey: Int
    /// The slots that the shard owns and has whole.
    let slots: [Range<Int>]
    /// The numbers of the orders that the shard has not finished.
    let orders: [Int]
    let entries: Int
    let heldSlots: Int
    let damage: Damage?
}

/// The methods that every shard has beside those of its actor. Each takes and returns a value as bytes, so that the
/// schema of the actor stays small.
enum ShardMethod: String, CaseIterable {
    /// Takes a ``ShardMessage``.
    case receive = "lockstep.receive(_:)"
    /// Runs an ``OrderedQuery`` as an update.
    case read = "lockstep.read(_:)"
    /// Answers a ``ReadStep``.
    case readStep = "lockstep.readStep(_:)"
    /// Stands for a ``SplitCall`` in its transaction. It is never called.
    case decide = "lockstep.decide(_:)"
    /// Ends the pause of a move in an epoch.
    case resume = "lockstep.resume(_:)"
    /// Takes the messages that have waited for a higher level.
    case retry = "lockstep.retry(_:)"
    /// Drops the outcomes of some tickets.
    case forget = "lockstep.forget(_:)"
    /// Returns the outcomes of those of some tickets that have one.
    case outcomes = "lockstep.outcomes(_:)"
    /// Returns the outcome of the update that a `CallID` names, whose message has run.
    case outcomeOfCall = "lockstep.outcomeOfCall(_:)"
    /// Answers a ``SlotQuery``.
    case ask = "lockstep.ask(_:)"
    /// Answers a ``MoveCheck/Request``.
    case checkMove = "lockstep.checkMove(_:)"
    /// Lets the timers of keys begin to fire that are due.
    case wake = "lockstep.wake(_:)"
    /// Runs the timer that a ``Firing`` names, as a transaction.
    case fire = "lockstep.fire(_:)"
    /// Brings a ``Settlement`` to its keys, as a transaction.
    case settle = "lockstep.settle(_:)"
    /// Brings a ``SessionEnd`` to its key. It is only the call of a timer.
    case endSession = "lockstep.endSession(_:)"
    /// Answers a ``ChangeQuery``.
    case changes = "lockstep.changes(_:)"
    /// Answers a ``KeySnapshotQuery``.
    case snapshot = "lockstep.snapshot(_:)"
    /// Returns the keys of the actors that a ``SlotQuery`` sees.
    case actorKeys = "lockstep.actorKeys(_:)"
    /// Returns the number of the actors that a ``SlotQuery`` sees.
    case actorCount = "lockstep.actorCount(_:)"
    /// Answers a ``PageQuery``.
    case page = "lockstep.page(_:)"

    /// The methods that no task calls, and without which other shards would wait for ever.
    static let ofProtocol: [ShardMethod] = [.receive, .resume, .retry, .wake, .fire, .settle]

    private static let numbers = allCases.map { (method: $0, number: ActorSchema.number(of: $0.rawValue)) }

    init?(number: UInt32) {
        guard let method = Self.numbers.first(where: { $0.number == number })?.method else { return nil }
        self = method
    }

    var number: UInt32 { Self.numbers.first { $0.method == self }?.number ?? 0 }

    var isQuery: Bool {
        [.outcomes, .outcomeOfCall, .ask, .readStep, .checkMove, .changes, .snapshot, .actorKeys, .actorCount, .page]
            .contains(self)
    }

    /// True if the method may be the call of a ``SlotQuery`` or an ``OrderedQuery``.
    var mayBeNested: Bool { isQuery && ![.ask, .readStep, .checkMove].contains(self) }

    /// The error for a caller that may not use the method.
    var refusal: LockstepError {
        LockstepError(.unsupported, "Only a shard may call \(rawValue). Call one of the actor's own methods.")
    }

    /// Decodes the argument of a call that ``call(_:)`` has made.
    static func argument<Argument: Decodable>(of call: EncodedCall) throws -> Argument {
        try WireReader.value(in: WireReader.value(in: call.arguments) as [UInt8])
    }

    /// Returns a call of the method.
    func call(_ argument: some Encodable) throws -> EncodedCall {
        try EncodedCall(number) { try $0.add(WireWriter.bytes(of: argument)) }
    }
}

/// A query whose keys were not all free in one shard, and which therefore runs as a transaction.
@Wire
struct OrderedQuery: Codable, Sendable {
    let call: EncodedCall
    let keys: [UInt64]
}

/// A query without keys that sees only some slots.
struct SlotQuery: Codable, Sendable {
    let call: EncodedCall
    let slots: [Range<Int>]

    struct Answer: Codable, Sendable {
        /// The slots that the query has seen.
        let covered: [Range<Int>]
        /// The shard's pointers, if it lacks some of the slots.
        let pointers: SlotLayout?
        /// The outcome of the query; nil if the shard has none of the slots.
        let outcome: EncodedOutcome?
    }
}

/// The outcome of a ticket.
@Wire
struct TicketOutcome: Codable, Sendable {
    let ticket: Int64
    let outcome: EncodedOutcome
}
