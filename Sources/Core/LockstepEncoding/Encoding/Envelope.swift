import Synchronization

/// Shared memory for a ``Blob``, with a margin on both sides. A call encodes its other arguments into the margins, so that the blob
/// is not copied.
///
/// `@unchecked Sendable`: the content is written before the envelope is shared, and the margins by the one call that claims them.
package final class Envelope: @unchecked Sendable {
    package static let margin = 4096

    /// The content with both margins.
    package let memory: UnsafeMutableRawBufferPointer
    /// The object that keeps the memory valid.
    package let owner: AnyObject
    /// The parts of the content that the replicas will read, by incarnation; nil if each reads all of it.
    package var shares: [UInt64: Range<Int>]?
    private let isClaimed = Atomic<Bool>(false)

    /// The only reference of a call to its envelope, which lets the call append to the margin without copying.
    final class Claim {
        let envelope: Envelope

        fileprivate init(_ envelope: Envelope) { self.envelope = envelope }
    }

    package init(_ memory: UnsafeMutableRawBufferPointer, owner: AnyObject) {
        self.memory = memory
        self.owner = owner
    }

    package var content: UnsafeMutableRawBufferPointer {
        UnsafeMutableRawBufferPointer(rebasing: memory[Self.margin..<memory.count - Self.margin])
    }

    /// Returns the margins to the first caller. Replicas may read them long after that call was sent.
    func claim() -> Claim? { isClaimed.exchange(true, ordering: .relaxed) ? nil : Claim(self) }
}

extension CallArguments {
    /// Appends a blob. A blob of ``Group/makeBlob(count:_:)`` is not copied the first time.
    public mutating func add(_ blob: Blob) throws {
        guard byteCount < Envelope.margin - 16, let claim = blob.envelope?.claim() else {
            return try withWriter { try blob.write(to: &$0) }
        }
        try withWriter { writer in
            try writer.spend(bytes: blob.count)
            writer.writeHead(.bytes, count: blob.count)
        }
        let memory = claim.envelope.memory[(Envelope.margin - byteCount)...]
        var around = WireRoom(lent: UnsafeMutableRawBufferPointer(rebasing: memory))
        around.store(from: room.start, count: room.count)
        around.count += blob.count
        around.owner = claim
        room = around
    }

    /// The envelope that holds these bytes, if any.
    package var envelope: Envelope? { (room.owner as? Envelope.Claim)?.envelope }
}
