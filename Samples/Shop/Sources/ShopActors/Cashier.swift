import Lockstep
import LockstepCoordination
import Logging

/// The worker that charges the cards. Each member has a cashier, and only the elected cashier works.
package struct Cashier: Sendable {
    /// Charges a card, and returns false if the card is declined.
    ///
    /// If a cashier dies before it has recorded the outcome, its successor asks again. For a known `Payment.id`, the provider must
    /// repeat its answer and charge nothing.
    package typealias Charge = @Sendable (Payment) async throws -> Bool

    private let election: Election
    private let payments: Payments.Handle
    private let charge: Charge
    private let logger = Logger(label: "cashier")

    package init(on node: Node, payments: Payments.Handle, charge: @escaping Charge) async throws {
        election = try await node.coordination().election("cashier")
        self.payments = payments
        self.charge = charge
    }

    /// Stands for election, and works while elected, until the task is cancelled.
    package func work() async throws {
        try await election.lead { _ in
            logger.info("this member charges the cards")
            while true {
                // After an idle hour the wait times out, and `lead` stands for election again.
                let payment: Payment = try await payments.wait(timeout: .seconds(3600)) { try await $0.next() }
                try await payments.settle(payment.id, isPaid: outcome(of: payment))
            }
        }
    }

    /// Asks the provider until it answers, because a request that has failed may still have charged the card.
    private func outcome(of payment: Payment) async throws -> Bool {
        while true {
            do {
                return try await charge(payment)
            } catch {
                try Task.checkCancellation()
                logger.warning("the payment provider has not answered: \(error)")
                try await Task.sleep(for: .seconds(1))
            }
        }
    }
}
