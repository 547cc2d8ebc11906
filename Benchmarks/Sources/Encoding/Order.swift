import Lockstep

/// Ten fields of mixed types, none of which needs memory of its own: other rows show what long strings and arrays add. The
/// same value goes through every encoding.
@Wire
struct Order: Codable, Sendable {
    var id: Int
    var quantity: Int32
    var flags: UInt16
    var price: Double
    var weight: Float
    var isPaid: Bool
    var customer: String
    var discount: Double?
    var state: State
    var place: Place

    @Wire
    enum State: Int, Codable {
        case new, sent, returned
    }

    static let sample = Order(
        id: 123_456_789, quantity: 12, flags: 3, price: 19.99, weight: 0.75, isPaid: true, customer: "customer-0042",
        discount: 0.1, state: .sent, place: Place(shelf: 7, bin: 300)
    )
}

/// The nested one.
@Wire
struct Place: Codable, Sendable {
    var shelf: Int
    var bin: Int
}

/// The fields of `Order`, encoded through `Codable` alone.
struct PlainOrder: Codable, Sendable {
    var id = Order.sample.id
    var quantity = Order.sample.quantity
    var flags = Order.sample.flags
    var price = Order.sample.price
    var weight = Order.sample.weight
    var isPaid = Order.sample.isPaid
    var customer = Order.sample.customer
    var discount = Order.sample.discount
    var state = State.sent
    var place = PlainPlace()

    enum State: Int, Codable {
        case new, sent, returned
    }
}

/// The nested one.
struct PlainPlace: Codable, Sendable {
    var shelf = Order.sample.place.shelf
    var bin = Order.sample.place.bin
}
