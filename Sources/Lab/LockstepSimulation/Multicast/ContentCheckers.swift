/// Checks that every delivered message was sent, with the same bytes.
package struct IntegrityChecker: DeliveryChecker {
    package init() {}

    package func note(_ delivery: SimulatedDelivery, at member: Int) throws(Violation) {
        guard delivery.sequence == nil else { return }
        throw Violation(
            .integrity,
            """
            Member \(member) delivered at position \(delivery.position) bytes that member \(delivery.sender) \
            never sent: a message was invented or damaged.
            """
        )
    }
}

/// A message is delivered only when every member has received it.
package struct StabilityChecker {
    private let memberCount: Int

    package init(memberCount: Int) { self.memberCount = memberCount }

    /// Checks a delivery. `holds` returns whether the message has really arrived at a member.
    package func note(_ delivery: SimulatedDelivery, at member: Int, holds: (Int) -> Bool) throws(Violation) {
        guard let missing = (0..<memberCount).first(where: { !holds($0) }) else { return }
        throw Violation(
            .stability, "Member \(member) delivered \(delivery), which member \(missing) has not received."
        )
    }
}

/// In the end everything that was sent has been delivered everywhere.
package struct CompletenessChecker: DeliveryChecker {
    /// The number of delivered messages, by member and sender.
    private var counts: [[Int]]

    package init(memberCount: Int) {
        counts = Array(repeating: Array(repeating: 0, count: memberCount), count: memberCount)
    }

    package mutating func note(_ delivery: SimulatedDelivery, at member: Int) throws(Violation) {
        counts[member][delivery.sender] += 1
    }

    /// Checks at the end that every message was delivered. `sent` has the number that each member wanted to send.
    package func finish(sent: [Int]) throws(Violation) {
        for member in counts.indices {
            for sender in sent.indices where counts[member][sender] < sent[sender] {
                throw Violation(
                    .completeness,
                    """
                    Member \(member) never delivered message \(counts[member][sender]) of member \(sender), \
                    which wanted to send \(sent[sender]).
                    """
                )
            }
        }
    }
}
