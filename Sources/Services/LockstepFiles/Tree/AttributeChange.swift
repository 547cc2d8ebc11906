import Lockstep

/// The attributes that one update changes. Nil keeps an attribute.
@Wire
package struct AttributeChange: Codable, Sendable {
    @Wire
    package enum Time: Codable, Sendable {
        case now
        case at(Timestamp)

        /// Returns the time to store, in an update that runs at `now`.
        func resolved(now: Timestamp) -> Timestamp {
            switch self {
            case .now: now
            case .at(let time): time
            }
        }
    }

    package var permissions: UInt32?
    package var user: UInt32?
    package var group: UInt32?
    package var size: Int?
    package var accessed: Time?
    package var modified: Time?

    package init(size: Int? = nil) { self.size = size }
}
