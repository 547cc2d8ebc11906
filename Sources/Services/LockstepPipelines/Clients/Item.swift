/// A value or a notice that a caller or a worker takes from its connection.
package struct Item: Sendable {
    /// The raw values are those of `lockstep_item_kind`.
    package enum Kind: Int32, Sendable {
        /// An answer for a caller, or an input for a worker.
        case value
        /// A piece of a stream, after which the answer is still to come.
        case piece
        /// An input of a request whose caller has set ``Demand/wantsPlainResults``.
        case inputForPlainResult
        /// The notice that a caller has consumed a further piece.
        case consumed
        /// The notice that no caller waits for a request any more.
        case withdrawn
    }

    /// The caller's number for a request, or the worker's ticket.
    package let request: UInt64
    package let kind: Kind
    package var value: Value

    init(_ request: UInt64, _ value: Value = .bytes([]), kind: Kind = .value) {
        self.request = request
        self.value = value
        self.kind = kind
    }
}
