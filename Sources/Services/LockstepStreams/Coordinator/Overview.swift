import Lockstep

/// The things of a coordinator that need a ``Supervisor``. Times are in milliseconds.
@Wire
struct Overview: Codable, Sendable {
    /// A member that only its heartbeats keep in its group.
    @Wire
    struct Member: Codable, Sendable {
        let group: String
        let id: String
        let sessionTimeout: Int
        /// Nil unless a rebalance has waited for that long.
        let rebalanceTimeout: Int?
    }

    @Wire
    struct OpenTransaction: Codable, Sendable {
        let number: Int
        let timeout: Int
    }

    var members: [Member] = []
    var transactions: [OpenTransaction] = []
    /// The numbers of the transactions that may lack markers.
    var decisions: [Int] = []
}
