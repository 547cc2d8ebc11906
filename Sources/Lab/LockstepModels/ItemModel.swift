import LockstepCoreTesting

/// The model of a work queue, checked item by item. An item is added once, is given to one consumer at a time, and
/// comes back unless it is done.
///
/// ```swift
/// try checkLinearizability(of: operations, against: ItemModel(), partitionedBy: \.item)
/// ```
package struct ItemModel: SequentialModel {
    /// An operation on one item.
    package struct Input: Hashable, Sendable {
        /// The item's identifier.
        package let item: UInt64
        /// The action on the item.
        package let action: Action

        /// Makes an input.
        package init(_ action: Action, _ item: UInt64) {
            self.action = action
            self.item = item
        }
    }

    /// An action on an item. Clients are identified by number.
    package enum Action: Hashable, Sendable {
        case add
        /// Returns when the client is given the item.
        case take(Int)
        /// The client that holds the item finishes it.
        case finish(Int)
        /// The client that holds the item gives it back.
        case giveBack(Int)
        /// The queue is seen to be empty while no client holds any of its items.
        case miss
    }

    /// The state of an item.
    package enum State: Hashable, Sendable {
        case unknown, waiting, done
        case taken(Int)
    }

    /// The initial state: the item has not been added.
    package let initial = State.unknown

    /// Makes the model.
    package init() {}

    /// Refuses taking an item that was not added, is already taken, or is done. Also refuses missing an item that was
    /// added and is not done.
    package func step(_ state: State, _ input: Input, _ output: UInt64?) -> State? {
        switch input.action {
        case .add: state == .unknown ? .waiting : nil
        case .take(let client): state == .waiting ? .taken(client) : nil
        case .finish(let client): state == .taken(client) ? .done : state
        case .giveBack(let client): state == .taken(client) ? .waiting : state
        case .miss: state == .unknown || state == .done ? state : nil
        }
    }
}
