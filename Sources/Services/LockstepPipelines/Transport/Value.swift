import Lockstep

/// An argument of a request, or the result of a stage.
package enum Value: Sendable {
    case bytes([UInt8])
    case buffer(SharedBuffer)
    /// A large result that its worker keeps, and offers at its ``ResultServer``.
    case kept(KeptValue)
    case failure(PipelineError)
    /// Stands for a large value that could not be fetched or received, so that its request must begin again.
    case lost

    /// The most bytes of a value that travels inside a message. A larger value is passed in shared memory.
    static let inlineBytesMax = 32 << 10
    /// The most bytes of a value. A receiver allocates the size that a peer announces, so that size needs a bound.
    static let bytesMax = 1 << 30

    var byteCount: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .buffer(let buffer): buffer.count
        case .kept(let kept): kept.count
        case .failure, .lost: 0
        }
    }

    /// True if this process has the value's bytes.
    var isPresent: Bool {
        switch self {
        case .bytes, .buffer: true
        case .kept, .failure, .lost: false
        }
    }
}
