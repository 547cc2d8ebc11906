import Distributed
import Lockstep

@Replicated
distributed actor QueryChange {
    var stock: [String: [Int]] = [:]

    @Query
    distributed func take(_ item: String) -> Int {
        self.stock[item]?[0] -= 1
        // expected-error @-1 {{'stock' is part of the state of every replica, and a query runs on one; remove '@Query' or change it in an update}}
        return stock.count
    }
}
