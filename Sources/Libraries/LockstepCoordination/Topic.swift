import Lockstep

extension Coordination {
    /// Messages that every subscriber on every member gets, in one order.
    ///
    /// ```swift
    /// let alerts = coordination.topic("alerts", of: String.self)
    /// let messages = alerts.messages
    /// try await alerts.publish("fire")
    /// ```
    public struct Topic<Message: Codable & Sendable>: Sendable {
        private let store: Store.Handle
        private let name: String

        init(_ store: Store.Handle, _ name: String) {
            self.store = store
            self.name = name
        }

        /// Sends a message to all current subscribers. When this returns, all members have it.
        public func publish(_ message: Message) async throws {
            try await store.say(try WireWriter.bytes(of: message), on: name)
        }

        /// The messages from now on: from when this property is read, not from when iteration begins.
        public var messages: Messages { Messages(name: name, changes: store.group.changes) }

        /// An event that a subscriber receives.
        public enum Event: Sendable {
            /// A message was published.
            case message(Message)
            /// Messages may be missing here, because the subscriber was too slow or its node has joined again.
            case missed
        }

        /// The messages of a topic, one after the other.
        public struct Messages: AsyncSequence, Sendable {
            let name: String
            let changes: Changes<Store.Change>

            /// Reads from where the sequence begins.
            public func makeAsyncIterator() -> Iterator {
                Iterator(name: name, changes: changes.makeAsyncIterator())
            }

            /// Reads the messages.
            public struct Iterator: AsyncIteratorProtocol {
                fileprivate let name: String
                fileprivate var changes: Changes<Store.Change>.Iterator

                /// Waits for the next message. It is never nil.
                ///
                /// - Throws: `LockstepError` when this node is out of the cluster for good, or `CancellationError`.
                public mutating func next() async throws -> Event? {
                    while true {
                        switch try await changes.next() {
                        case .change(.said(name, let bytes), _)?:
                            return .message(try WireReader.value(in: bytes))
                        case .lagged?:
                            return .missed
                        default:
                            // The change concerns another topic or a map.
                            continue
                        }
                    }
                }
            }
        }
    }
}

extension Coordination.Topic.Event: Equatable where Message: Equatable {}

extension Coordination {
    /// The topic of a name, whose messages are of one type on all members.
    public func topic<Message>(_ name: String, of type: Message.Type) -> Topic<Message> { Topic(store, name) }
}
