/// Copies of the messages that a member has taken, valid until it takes more.
struct MessageCopies: ~Copyable {
    private static let capacity = 32 << 10
    private let memory = UnsafeMutableRawPointer.allocate(byteCount: capacity, alignment: 64)
    private var used = 0
    /// Separate memory for copies that do not fit into `memory`.
    private var large: [UnsafeMutableRawPointer] = []
    private let me: Int

    /// - Parameter me: This node's place among the members. Its own messages are not copied.
    init(but me: Int) { self.me = me }

    deinit {
        for memory in large { memory.deallocate() }
        memory.deallocate()
    }

    /// Forgets the copies.
    @inline(__always)
    mutating func clear() {
        used = 0
        if !large.isEmpty { freeLarge() }
    }

    private mutating func freeLarge() {
        for memory in large { memory.deallocate() }
        large = []
    }

    @inline(__always)
    mutating func copy(_ message: OrderedMulticast.Message) -> OrderedMulticast.Message {
        guard message.sender != me, let source = message.payload.baseAddress else { return message }
        let count = message.payload.count
        let place = makeRoom(count)
        place.copyMemory(from: source, byteCount: count)
        return OrderedMulticast.Message(
            sender: message.sender, position: message.position,
            payload: UnsafeRawBufferPointer(start: place, count: count))
    }

    @inline(__always)
    private mutating func makeRoom(_ count: Int) -> UnsafeMutableRawPointer {
        // The alignment that any value may need.
        let size = (count &+ 15) & ~15
        guard size <= Self.capacity &- used else { return makeLargeRoom(size) }
        defer { used &+= size }
        return memory + used
    }

    private mutating func makeLargeRoom(_ size: Int) -> UnsafeMutableRawPointer {
        let room = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 64)
        large.append(room)
        return room
    }
}
