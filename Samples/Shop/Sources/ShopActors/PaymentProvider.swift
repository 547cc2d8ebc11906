import Foundation
import LockstepWorkflows

package struct Payment: Codable, Sendable, Equatable {
    /// The idempotency key, which is the same in each attempt to charge the card.
    package let id: String
    package let cart: UUID
    /// The payment provider's token for the card.
    package let card: String
    package let amount: Decimal
}

/// The provider's refusal of a card. Any other error of the provider is retried.
package struct CardDeclined: TerminalError {
    package init() {}
}

/// The outside service that moves money.
///
/// If a member dies before it has recorded an answer, another member asks again. So a repeated request for one `Payment.id` must change nothing.
package protocol PaymentProvider: Sendable {
    func charge(_ payment: Payment) async throws
    func refund(_ payment: Payment) async throws
}
