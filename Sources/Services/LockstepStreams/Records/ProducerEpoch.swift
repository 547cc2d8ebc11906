import Lockstep

/// The identity that a producer writes into its batches.
@Wire
package struct ProducerEpoch: Codable, Sendable, Hashable {
    package let id: Int
    package let epoch: Int

    package init(id: Int, epoch: Int) {
        self.id = id
        self.epoch = epoch
    }
}
