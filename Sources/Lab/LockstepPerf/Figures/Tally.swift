/// Messages, and the sum of their bytes.
struct Tally: Codable, Equatable {
    var messages: UInt64 = 0
    var sum: UInt64 = 0

    mutating func add(_ other: Tally) {
        messages += other.messages
        sum &+= other.sum
    }
}
