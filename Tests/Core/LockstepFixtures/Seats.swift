import Lockstep

/// Lets clients hold seats for as long as they are there.
@Replicated
distributed actor Seats: ClientAware {
    enum Change: Codable, Sendable, Equatable {
        /// A summons for the holder of a seat.
        case called(Int)
        case closed
    }

    private var holders: [Int: SessionKey] = [:]

    distributed func take(_ seat: Int) -> Bool {
        guard let client = context.client, holders[seat] == nil else { return false }
        holders[seat] = client
        return true
    }

    distributed func call(_ seat: Int) {
        if let holder = holders[seat] { publish(.called(seat), to: [holder]) }
    }

    distributed func close() { publish(.closed) }

    @Query
    distributed func taken() -> Int { holders.count }

    func sessionEnded(_ session: SessionKey) {
        holders = holders.filter { $0.value != session }
    }
}
