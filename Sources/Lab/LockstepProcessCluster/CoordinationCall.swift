/// A call of a process cluster's client to a coordination primitive.
package struct CoordinationCall: Hashable {
    package enum Part: UInt64, CaseIterable {
        case lock, readWriteLock, semaphore, office, barrier, doubleBarrier, latch, counter, register, map, queue, topic
    }

    package enum Action: UInt64 {
        /// Locks and offices; for ``acquire``, ``CoordinationCall/argument`` is the number of permits.
        case acquire, release
        /// Barriers; a double one is left when ``end`` is answered.
        case arrive, end
        /// Latches.
        case countDown, wait
        /// Counters.
        case add
        /// Registers and maps: ``argument`` is the key, ``value`` the value to store, and ``version`` the version that
        /// ``replace`` expects.
        case get, put, replace
        /// Queues: ``argument`` is the item, except for ``take``, which is answered with it.
        case offer, take, finish, giveBack
        /// Topics and maps: a client that does nothing else waits for the next message or value.
        case hear
        /// Topics: ``value`` is the message.
        case publish
    }

    /// The number of parties at a barrier.
    package static let parties = 3
    /// The count of a latch.
    package static let steps = 5
    package static let permits = 3
    /// The permits that a writer takes from a read-write lock; a reader takes one.
    package static let permitsOfWriter = 1 << 20

    package let part: Part
    package let action: Action
    /// The number of the primitive within its kind.
    package let name: UInt64
    package var argument: UInt64 = 0
    package var value: UInt64 = 0
    package var version: UInt64 = 0

    package init(
        part: Part, action: Action, name: UInt64, argument: UInt64 = 0, value: UInt64 = 0, version: UInt64 = 0
    ) {
        self.part = part
        self.action = action
        self.name = name
        self.argument = argument
        self.value = value
        self.version = version
    }
}

/// The answer to a call.
package struct CoordinationAnswer: Hashable {
    /// A token, a generation, a sum, a value read or received, or the version stored; 0 if none was.
    package var output: UInt64 = 0
    /// The version of the value read.
    package var version: UInt64 = 0

    package init(output: UInt64 = 0, version: UInt64 = 0) {
        self.output = output
        self.version = version
    }
}
