import DequeModule
import LockstepProtocol

/// This node's messages that a view has not delivered, in their order: they are sent again in the next one.
struct Carryover {
    private var bytes: [UInt8] = []
    /// The offset of the first message in `bytes`.
    private var start = 0
    private var messages: Deque<Message> = []

    private struct Message {
        let length: Int
        let waiting: InFlight?
        /// Nil unless the message is a part of a large update, and so has no bytes in the carryover.
        var part: (id: UInt64, whole: SharedBytes, range: Range<Int>)?
    }

    /// Messages of one length that follow each other.
    struct Run {
        let length: Int
        let count: Int
    }

    var isEmpty: Bool { messages.isEmpty }

    mutating func append(_ payload: UnsafeRawBufferPointer, waiting: InFlight?) {
        bytes += payload
        messages.append(Message(length: payload.count, waiting: waiting))
    }

    /// Appends a large update as parts, which are encoded when they are taken.
    mutating func append(_ whole: SharedBytes, inPartsOf step: Int, waiting: InFlight?) {
        let id = randomNumber()
        let count = whole.withUnsafeBytes { Self.part(of: $0, id: id).bytes.count }
        for start in stride(from: 0, to: count, by: step) {
            let range = start..<min(start + step, count)
            messages.append(
                Message(
                    length: MessagePart.overhead + range.count,
                    waiting: range.upperBound == count ? waiting : nil,
                    part: (id, whole, range)))
        }
    }

    /// Returns a large update as one part. It is a part already if it was spread as a part of a longer update.
    private static func part(of update: UnsafeRawBufferPointer, id: UInt64) -> MessagePart {
        MessagePart(update) ?? MessagePart(id: id, of: update)
    }

    mutating func append(contentsOf other: Carryover) {
        bytes += other.bytes[other.start...]
        messages += other.messages
    }

    /// Replaces the bytes of the messages that meet a condition.
    mutating func replace(with other: [UInt8], where condition: (UnsafeRawBufferPointer) -> Bool) {
        var replaced = Carryover()
        var rest = bytes[start...]
        for message in messages {
            guard message.part == nil else {
                replaced.messages.append(message)
                continue
            }
            let payload = rest.prefix(message.length)
            (payload.withUnsafeBytes(condition) ? other[...] : payload).withUnsafeBytes {
                replaced.append($0, waiting: message.waiting)
            }
            rest = rest.dropFirst(message.length)
        }
        self = replaced
    }

    /// The first run of messages; nil if there are no messages.
    var nextRun: Run? {
        guard let length = messages.first?.length else { return nil }
        return Run(length: length, count: messages.prefix { $0.length == length }.count)
    }

    /// Takes the first messages of a run, one after the other, and returns their callers.
    mutating func take(_ count: Int, _ body: (_ index: Int, _ payload: UnsafeRawBufferPointer) -> Void) -> [InFlight?] {
        var waiting: [InFlight?] = []
        for index in 0..<count {
            let message = messages.removeFirst()
            if let (id, whole, range) = message.part {
                whole.withUnsafeBytes { bytes in
                    let all = Self.part(of: bytes, id: id)
                    var part = all.piece(range)
                    part.isExtra = range.upperBound < all.bytes.count
                    part.message(of: CallHeader(bytes) ?? CallHeader(.call)).withBytes { body(index, $0) }
                }
            } else {
                bytes[start..<start + message.length].withUnsafeBytes { body(index, $0) }
                start += message.length
            }
            waiting.append(message.waiting)
        }
        if messages.isEmpty { self = Carryover() }
        return waiting
    }

    /// The callers that wait for the messages.
    var callers: [InFlight] { messages.compactMap(\.waiting) }
}
